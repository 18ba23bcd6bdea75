//! The functions that instrumented code calls. They are defined in `guards.rs` and `base.lua`.

/// A guard, with its arguments.
#[derive(Clone, Copy)]
pub(in crate::kv::scripting::lua) enum Guard {
    /// `(bytes)`, before a closure is made.
    Allocate,
    /// `(operands…)`, which may be strings that are read as numbers.
    Arithmetic,
    /// `(table, key, value)`.
    Assign,
    /// `(value)` returns a function that counts an open list and puts the value before it.
    Bind,
    /// `(start, limit, step)` returns them with strings read as numbers, before a `for` loop.
    Bounds,
    /// `(left, right)`, before `<` or `<=`.
    Comparison,
    /// `(operands…)` returns true and the result, or false to let the instruction run.
    Concat,
    /// `(table, array slots, hash slots)`, after a table is made.
    Constructor,
    /// `(value)`, before `#`.
    Length,
    /// `(table)`, after a constructor has stored an open list, or a call has made `arg`.
    List,
    /// `(value)`, before it is indexed.
    Lookup,
    /// `(left, right)`, like `Concat`.
    Modulo,
    /// `(scope)`, in place of `Upvalue`. Returns whether `Save` must be called.
    MustSave,
    /// `(left, right)` returns true and both as numbers, or false to let the instruction run.
    Operands,
    /// `(left, right)`, like `Concat`.
    Power,
    /// `()` refuses an assignment to a global variable.
    ReadOnly,
    /// `(setter, old value)` keeps what it takes to undo an assignment to an upvalue.
    Save,
    /// `(scope)`, at the start of a library's function whose variables a closure assigns to.
    Scope,
    /// `(scope)`, before such an assignment.
    Upvalue,
    /// `(values…)`, before `...` is copied.
    Varargs,
}

impl Guard {
    /// The global variable that holds it. It is not an identifier, so a script cannot name it.
    pub(in crate::kv::scripting::lua) fn variable(self) -> &'static str {
        match self {
            Guard::Allocate => "(allocate)",
            Guard::Arithmetic => "(arithmetic)",
            Guard::Assign => "(assign)",
            Guard::Bind => "(bind)",
            Guard::Bounds => "(bounds)",
            Guard::Comparison => "(comparison)",
            Guard::Concat => "(concat)",
            Guard::Constructor => "(constructor)",
            Guard::Length => "(length)",
            Guard::List => "(list)",
            Guard::Lookup => "(lookup)",
            Guard::Modulo => "(modulo)",
            Guard::MustSave => "(must save)",
            Guard::Operands => "(operands)",
            Guard::Power => "(power)",
            Guard::ReadOnly => "(read-only)",
            Guard::Save => "(save)",
            Guard::Scope => "(scope)",
            Guard::Upvalue => "(upvalue)",
            Guard::Varargs => "(varargs)",
        }
    }
}
