//! Finds the function whose local variable each upvalue is, in a function library.
//!
//! An assignment to an upvalue changes the library only if that function has run while the library
//! loaded. Functions are numbered in the order of their text.

use std::collections::BTreeSet;

use super::bytecode::{Prototype, op};
use crate::kv::scripting::lua::Reset;

/// Sets `upvalue_scopes`, `assigned_scope` and `reset` of every function, before it is
/// instrumented.
pub(super) fn mark(main: &mut Prototype<'_>, reset: Reset) {
    main.reset = reset;
    visit(main, &mut 0, &mut BTreeSet::new());
}

fn visit(function: &mut Prototype<'_>, count: &mut usize, assigned: &mut BTreeSet<usize>) {
    let scope = *count;
    *count += 1;
    let mut code = function.code.iter();
    while let Some(instruction) = code.next() {
        match instruction.op() {
            op::SETUPVAL => _ = assigned.insert(function.upvalue_scopes[instruction.b() as usize]),
            // Its operand follows in place of an instruction.
            op::SETLIST if instruction.c() == 0 => _ = code.next(),
            // For each upvalue, an instruction follows that names a register or an outer upvalue.
            op::CLOSURE => {
                let inner = &mut function.functions[instruction.bx() as usize];
                for source in code.by_ref().take(inner.upvalue_count.into()) {
                    inner.upvalue_scopes.push(match source.op() {
                        op::MOVE => scope,
                        _ => function.upvalue_scopes[source.b() as usize],
                    });
                }
                inner.reset = function.reset;
                visit(inner, count, assigned);
            }
            _ => {}
        }
    }
    function.assigned_scope = assigned.contains(&scope).then_some(scope);
}
