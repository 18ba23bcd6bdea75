//! Inserts calls of guards into a compiled function.
//!
//! For example, `t[k] = v` becomes `assign(t, k, v); t[k] = v`. The original instruction stays, so
//! metamethods and error messages are Lua's own. A guard is called in registers above those that
//! the function uses, and is found in a global variable whose name a script cannot spell.
//!
//! An operand of 0 in `CALL`, `VARARG`, `RETURN` or `SETLIST` means "all values up to the top of
//! the stack". Nothing can be inserted between instructions that pass on such an *open list*.

use std::collections::BTreeMap;

use super::bytecode::{BX_MAX, Constant, FIRST_CONSTANT, Instruction, Prototype, op};
use super::guard::Guard;
use super::source::OPERAND_MARKER;
use crate::kv::scripting::lua::meter::{LINE_OF_TAIL_CALL, Switch};
use crate::kv::scripting::lua::{Conversions, Reset};

/// Lua's limit on the registers of a function.
const REGISTERS_MAX: u32 = 250;

/// A longer `..` is done in parts, because its operands are copied to further registers.
const CONCAT_OPERANDS_MAX: u32 = 32;

/// The memory of a closure, of each of its upvalues, and an upper bound for the table `arg`.
const CLOSURE_BYTES: usize = 64;
const UPVALUE_BYTES: usize = 64;
const ARGUMENT_TABLE_BYTES: usize = 16 * REGISTERS_MAX as usize;

/// An argument of a guard.
#[derive(Clone, Copy)]
enum Argument {
    /// A register or a constant, as in an instruction.
    Operand(u32),
    Number(usize),
}
use Argument::{Number, Operand};

pub(super) fn instrument(
    function: &mut Prototype<'_>,
    conversions: Conversions,
) -> Result<(), &'static str> {
    let code = std::mem::take(&mut function.code);
    let lines = std::mem::take(&mut function.lines);
    let scratch = function.register_count.into();
    let mut out = Emitter {
        function,
        conversions,
        scratch,
        registers: scratch,
        line: 0,
        constants: BTreeMap::new(),
        setter: None,
    };
    if let Some(register) = out.function.argument_table {
        out.call(Guard::Allocate, &[Number(ARGUMENT_TABLE_BYTES)]);
        out.call(Guard::List, &[Operand(register.into())]);
    }
    if let Some(scope) = out.function.assigned_scope {
        out.call(Guard::Scope, &[Number(scope)]);
    }
    // For each old instruction, where its replacement starts.
    let mut starts = Vec::with_capacity(code.len() + 1);
    let mut jumps = Vec::new();
    let mut is_data = false;
    for (index, &instruction) in code.iter().enumerate() {
        starts.push(out.function.code.len());
        out.line = lines[index];
        if std::mem::take(&mut is_data) {
            out.emit(instruction);
            out.after_list(code[index - 1]);
            continue;
        }
        out.rewrite(&code, index);
        // The operand of a `SETLIST` that does not fit follows in place of an instruction.
        is_data = instruction.op() == op::SETLIST && instruction.c() == 0;
        if matches!(instruction.op(), op::JMP | op::FORLOOP | op::FORPREP) {
            jumps.push((index, out.function.code.len() - 1));
        }
    }
    starts.push(out.function.code.len());
    let operand_max = out.function.constants.len().max(out.setter.unwrap_or(0) as usize);
    if out.registers > REGISTERS_MAX || operand_max > BX_MAX as usize {
        return Err("function or expression too complex");
    }
    function.register_count = out.registers as u8;

    for (old, new) in jumps {
        let target = starts[(old + 1).wrapping_add_signed(code[old].distance())];
        let jump =
            Instruction::jump(code[old].op(), code[old].a(), target as isize - new as isize - 1);
        function.code[new] = jump.ok_or("control structure too long")?;
    }
    for local in &mut function.locals {
        local.start = starts[local.start as usize] as u32;
        local.end = starts[local.end as usize] as u32;
    }
    Ok(())
}

struct Emitter<'a, 'b> {
    function: &'b mut Prototype<'a>,
    conversions: Conversions,
    /// The first register that the original code does not use.
    scratch: u32,
    /// How many registers the new code uses.
    registers: u32,
    line: u32,
    /// The indexes of the added constants.
    constants: BTreeMap<Constant<'a>, u32>,
    /// The index of the added function that sets an upvalue.
    setter: Option<u32>,
}

impl<'a> Emitter<'a, '_> {
    /// Emits an instruction with its guards. A jump is emitted last.
    fn rewrite(&mut self, code: &[Instruction], index: usize) {
        let it = code[index];
        let a = Operand(it.a());
        let b = Operand(it.b());
        let c = Operand(it.c());
        let is_portable = self.conversions == Conversions::Portable;
        match it.op() {
            op::GETTABLE | op::SELF => self.call_if(Switch::Lookup, Guard::Lookup, &[b]),
            op::LEN => self.call_if(Switch::Lookup, Guard::Length, &[b]),
            op::SETTABLE => self.call(Guard::Assign, &[a, b, c]),
            op::SETUPVAL
                if let Some(&scope) = self.function.upvalue_scopes.get(it.b() as usize) =>
            {
                match self.function.reset {
                    Reset::Reload => self.call(Guard::Upvalue, &[Number(scope)]),
                    Reset::Undo => self.save_upvalue(it.b(), scope),
                }
            }
            op::SETGLOBAL => self.call(Guard::ReadOnly, &[]),
            op::ADD..=op::DIV if is_portable => self.read_operands(it, [b, c]),
            op::UNM if is_portable => self.read_operands(it, [b, b]),
            op::FORPREP if is_portable => self.read_bounds(it.a()),
            op::ADD..=op::DIV => self.call_if(Switch::Arithmetic, Guard::Arithmetic, &[b, c]),
            op::UNM => self.call_if(Switch::Arithmetic, Guard::Arithmetic, &[b]),
            op::FORPREP => {
                let bounds = [a, Operand(it.a() + 1), Operand(it.a() + 2)];
                self.call_if(Switch::Arithmetic, Guard::Arithmetic, &bounds);
            }
            op::LT | op::LE if !self.is_number(it.b()) && !self.is_number(it.c()) => {
                self.call_if(Switch::Comparison, Guard::Comparison, &[b, c]);
            }
            op::MOD => return self.replace(it, self.scratch, Guard::Modulo, &[b, c]),
            op::POW
                if self.operand(it.b()) == Some(Constant::String(OPERAND_MARKER.as_bytes())) =>
            {
                if it.a() != it.c() {
                    self.load(it.a(), c);
                }
                return;
            }
            op::POW => return self.replace(it, self.scratch, Guard::Power, &[b, c]),
            op::CONCAT => return self.concat(it),
            op::CLOSURE => {
                let upvalues = usize::from(self.function.functions[it.bx() as usize].upvalue_count);
                self.call(Guard::Allocate, &[Number(CLOSURE_BYTES + upvalues * UPVALUE_BYTES)]);
            }
            op::CALL if it.b() != 0 && it.c() == 0 => self.before_open_list(&code[index..]),
            op::VARARG if it.b() == 0 => {
                self.load_global(self.scratch, Guard::Varargs.variable());
                self.emit(Instruction::abc(op::VARARG, self.scratch + 1, 0, 0));
                self.emit(Instruction::abc(op::CALL, self.scratch, 0, 1));
                self.registers = self.registers.max(self.scratch + 2);
                self.before_open_list(&code[index..]);
            }
            op::TAILCALL if it.b() != 0 => self.note_tail_call(),
            // This calls the function that `before_open_list` has bound.
            op::RETURN if it.b() == 0 && code[index - 1].a() > it.a() => {
                self.emit(Instruction::abc(op::CALL, it.a(), 0, 0));
            }
            _ => {}
        }
        self.emit(it);
        match it.op() {
            op::NEWTABLE => {
                self.call(Guard::Constructor, &[a, Number(slots(it.b())), Number(slots(it.c()))]);
            }
            op::SETLIST if it.c() != 0 => self.after_list(it),
            _ => {}
        }
    }

    /// `if guard(scope) then save(function(value) upvalue = value end, upvalue) end`
    ///
    /// Only Lua code can reach an upvalue, so the old value comes with a function that sets it.
    fn save_upvalue(&mut self, upvalue: u32, scope: usize) {
        let setter = *self.setter.get_or_insert_with(|| {
            self.function.functions.push(Prototype::setter());
            self.function.functions.len() as u32 - 1
        });
        let base = self.scratch;
        self.call_at(base, Guard::MustSave, &[Number(scope)], 1);
        self.skip_unless(base, 5);
        self.load_global(base, Guard::Save.variable());
        self.emit(Instruction::abx(op::CLOSURE, base + 1, setter));
        // This is the operand of `CLOSURE`, and names what the setter captures.
        self.emit(Instruction::abc(op::GETUPVAL, 0, upvalue, 0));
        self.emit(Instruction::abc(op::GETUPVAL, base + 2, upvalue, 0));
        self.emit(Instruction::abc(op::CALL, base, 3, 1));
        self.registers = self.registers.max(base + 3);
    }

    /// Emits the guard of the instruction that ends the open list with which `code` starts.
    fn before_open_list(&mut self, code: &[Instruction]) {
        let calls = code[1..].iter().take_while(|it| it.op() == op::CALL && it.c() == 0).count();
        let producer = code[calls];
        let last = code[calls + 1];
        match last.op() {
            op::TAILCALL => self.note_tail_call(),
            // `return x, f()` copies the results of `f`, and so does each level of a recursion.
            op::RETURN if producer.a() > last.a() => {
                self.call_at(self.scratch, Guard::Bind, &[Operand(last.a())], 1);
                self.emit(Instruction::abc(op::MOVE, last.a(), self.scratch, 0));
            }
            _ => {}
        }
    }

    fn after_list(&mut self, setlist: Instruction) {
        if setlist.b() == 0 {
            self.call(Guard::List, &[Operand(setlist.a())]);
        }
    }

    fn note_tail_call(&mut self) {
        self.load(self.scratch, Number(self.line as usize));
        let name = self.constant(Constant::String(LINE_OF_TAIL_CALL.as_bytes()));
        self.emit(Instruction::abx(op::SETGLOBAL, self.scratch, name));
    }

    /// The operands are the topmost registers in use, and are joined from the right.
    fn concat(&mut self, it: Instruction) {
        let mut last = it.c();
        while last > it.b() {
            let count = (REGISTERS_MAX - 2).saturating_sub(last).clamp(2, CONCAT_OPERANDS_MAX);
            let first = (last + 1).saturating_sub(count).max(it.b());
            let target = if first == it.b() { it.a() } else { first };
            let operands: Vec<Argument> = (first..=last).map(Operand).collect();
            let part = Instruction::abc(op::CONCAT, target, first, last);
            self.replace(part, last + 1, Guard::Concat, &operands);
            last = first;
        }
    }

    /// `done, result = guard(arguments); if done then A = result else original end`
    fn replace(&mut self, original: Instruction, base: u32, guard: Guard, arguments: &[Argument]) {
        self.call_at(base, guard, arguments, 2);
        self.skip_unless(base, 2);
        self.emit(Instruction::abc(op::MOVE, original.a(), base + 1, 0));
        self.skip(1);
        self.emit(original);
    }

    /// Precedes an arithmetic instruction, which is skipped if the guard has read a string:
    /// `if switch then done, x, y = guard(operands); if done then A = x op y; skip end end`
    fn read_operands(&mut self, it: Instruction, operands: [Argument; 2]) {
        let base = self.scratch;
        self.load_global(base, Switch::Arithmetic.variable());
        self.skip_unless(base, 8);
        self.call_at(base, Guard::Operands, &operands, 3);
        self.skip_unless(base, 2);
        let right = if it.op() == op::UNM { 0 } else { base + 2 };
        self.emit(Instruction::abc(it.op(), it.a(), base + 1, right));
        self.skip(1);
    }

    /// `if switch then start, limit, step = guard(start, limit, step) end`
    fn read_bounds(&mut self, first: u32) {
        let base = self.scratch;
        let bounds = [first, first + 1, first + 2];
        self.load_global(base, Switch::Arithmetic.variable());
        self.skip_unless(base, 8);
        self.call_at(base, Guard::Bounds, &bounds.map(Operand), 3);
        for (result, bound) in (base..).zip(bounds) {
            self.load(bound, Operand(result));
        }
    }

    /// `if switch then guard(arguments) end`
    fn call_if(&mut self, switch: Switch, guard: Guard, arguments: &[Argument]) {
        self.load_global(self.scratch, switch.variable());
        self.skip_unless(self.scratch, arguments.len() as u32 + 2);
        self.call(guard, arguments);
    }

    fn call(&mut self, guard: Guard, arguments: &[Argument]) {
        self.call_at(self.scratch, guard, arguments, 0);
    }

    /// Emits one instruction for each argument, and two more.
    fn call_at(&mut self, base: u32, guard: Guard, arguments: &[Argument], results: u32) {
        self.load_global(base, guard.variable());
        for (register, &argument) in (base + 1..).zip(arguments) {
            self.load(register, argument);
        }
        self.emit(Instruction::abc(op::CALL, base, arguments.len() as u32 + 1, results + 1));
    }

    fn skip_unless(&mut self, register: u32, instructions: u32) {
        self.emit(Instruction::abc(op::TEST, register, 0, 0));
        self.skip(instructions);
    }

    fn skip(&mut self, instructions: u32) {
        self.emit(Instruction::abx(op::JMP, 0, BX_MAX / 2 + instructions));
    }

    fn load(&mut self, register: u32, argument: Argument) {
        let instruction = match argument {
            Operand(from @ ..FIRST_CONSTANT) => Instruction::abc(op::MOVE, register, from, 0),
            Operand(constant) => Instruction::abx(op::LOADK, register, constant - FIRST_CONSTANT),
            Number(number) => {
                let index = self.constant(Constant::Number { bits: (number as f64).to_bits() });
                Instruction::abx(op::LOADK, register, index)
            }
        };
        self.registers = self.registers.max(register + 1);
        self.emit(instruction);
    }

    fn load_global(&mut self, register: u32, name: &'static str) {
        let name = self.constant(Constant::String(name.as_bytes()));
        self.registers = self.registers.max(register + 1);
        self.emit(Instruction::abx(op::GETGLOBAL, register, name));
    }

    fn constant(&mut self, constant: Constant<'a>) -> u32 {
        *self.constants.entry(constant).or_insert_with(|| {
            self.function.constants.push(constant);
            self.function.constants.len() as u32 - 1
        })
    }

    /// `None` for a register.
    fn operand(&self, operand: u32) -> Option<Constant<'a>> {
        Some(self.function.constants[operand.checked_sub(FIRST_CONSTANT)? as usize])
    }

    fn is_number(&self, operand: u32) -> bool {
        matches!(self.operand(operand), Some(Constant::Number { .. }))
    }

    fn emit(&mut self, instruction: Instruction) {
        self.function.code.push(instruction);
        self.function.lines.push(self.line);
    }
}

/// Decodes a size in `NEWTABLE`, which is a floating-point number of eight bits.
fn slots(operand: u32) -> usize {
    match operand >> 3 & 31 {
        0 => operand as usize,
        exponent => ((operand as usize & 7) + 8) << (exponent - 1),
    }
}
