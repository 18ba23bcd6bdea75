//! Reads and writes the binary chunks of Lua 5.1, in the byte order of this machine.

use crate::kv::scripting::lua::Reset;

const HEADER_BYTES: usize = 12;

/// The head of a function without a source or lines, with one upvalue and one parameter.
const SETTER_HEAD: [u8; size_of::<usize>() + 11] = {
    let mut head = [0; _];
    head[size_of::<usize>() + 8] = 1;
    head[size_of::<usize>() + 9] = 1;
    head
};

/// The operations that are instrumented or emitted, by their numbers in `lopcodes.h`.
pub(super) mod op {
    pub const MOVE: u32 = 0;
    pub const LOADK: u32 = 1;
    pub const GETUPVAL: u32 = 4;
    pub const GETGLOBAL: u32 = 5;
    pub const GETTABLE: u32 = 6;
    pub const SETGLOBAL: u32 = 7;
    pub const SETUPVAL: u32 = 8;
    pub const SETTABLE: u32 = 9;
    pub const NEWTABLE: u32 = 10;
    pub const SELF: u32 = 11;
    pub const ADD: u32 = 12;
    pub const DIV: u32 = 15;
    pub const MOD: u32 = 16;
    pub const POW: u32 = 17;
    pub const UNM: u32 = 18;
    pub const LEN: u32 = 20;
    pub const CONCAT: u32 = 21;
    pub const JMP: u32 = 22;
    pub const LT: u32 = 24;
    pub const LE: u32 = 25;
    pub const TEST: u32 = 26;
    pub const CALL: u32 = 28;
    pub const TAILCALL: u32 = 29;
    pub const RETURN: u32 = 30;
    pub const FORLOOP: u32 = 31;
    pub const FORPREP: u32 = 32;
    pub const SETLIST: u32 = 34;
    pub const CLOSURE: u32 = 36;
    pub const VARARG: u32 = 37;
}

/// An operand of this value or more refers to a constant, and a lower one to a register.
pub(super) const FIRST_CONSTANT: u32 = 256;

/// The largest value of the operand `Bx`. A jump's distance is stored there, plus half of this.
pub(super) const BX_MAX: u32 = (1 << 18) - 1;

/// From the lowest bit: the operation (6 bits), `A` (8), and either `C` (9) and `B` (9), or `Bx`.
#[derive(Clone, Copy)]
pub(super) struct Instruction(u32);

impl Instruction {
    pub(super) fn abc(op: u32, a: u32, b: u32, c: u32) -> Self {
        Self::abx(op, a, b << 9 | c)
    }

    pub(super) fn abx(op: u32, a: u32, bx: u32) -> Self {
        Instruction(op | a << 6 | bx << 14)
    }

    /// `None` if the distance, counted from the next instruction, is too long.
    pub(super) fn jump(op: u32, a: u32, distance: isize) -> Option<Self> {
        let bx = u32::try_from(distance + (BX_MAX / 2) as isize).ok()?;
        (bx <= BX_MAX).then(|| Self::abx(op, a, bx))
    }

    pub(super) fn op(self) -> u32 {
        self.0 & 63
    }

    pub(super) fn a(self) -> u32 {
        self.0 >> 6 & 255
    }

    pub(super) fn b(self) -> u32 {
        self.0 >> 23
    }

    pub(super) fn c(self) -> u32 {
        self.0 >> 14 & 511
    }

    pub(super) fn bx(self) -> u32 {
        self.0 >> 14
    }

    pub(super) fn distance(self) -> isize {
        self.bx() as isize - (BX_MAX / 2) as isize
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Constant<'a> {
    Nil,
    Boolean(u8),
    Number { bits: u64 },
    String(&'a [u8]),
}

pub(super) struct Local<'a> {
    name: &'a [u8],
    /// The instructions during which the variable exists.
    pub(super) start: u32,
    pub(super) end: u32,
}

/// A compiled function.
#[derive(Default)]
pub(super) struct Prototype<'a> {
    /// Its source, lines, and numbers of upvalues and parameters, as they were read.
    head: &'a [u8],
    pub(super) upvalue_count: u8,
    /// The register of the table `arg` of Lua 5.0, if each call makes one.
    pub(super) argument_table: Option<u8>,
    pub(super) register_count: u8,
    pub(super) code: Vec<Instruction>,
    pub(super) constants: Vec<Constant<'a>>,
    pub(super) functions: Vec<Prototype<'a>>,
    /// The line of each instruction.
    pub(super) lines: Vec<u32>,
    pub(super) locals: Vec<Local<'a>>,
    upvalue_names: Vec<&'a [u8]>,
    /// Only in a library: for each upvalue, the number of the function that declares it.
    pub(super) upvalue_scopes: Vec<usize>,
    /// Only in a library: its own number, if a closure assigns to one of its variables.
    pub(super) assigned_scope: Option<usize>,
    /// Only in a library: whether it saves the old value of an upvalue before it assigns to it.
    pub(super) reset: Reset,
}

impl Prototype<'_> {
    /// `function(value) upvalue = value end`, without a guard.
    pub(super) fn setter() -> Self {
        Prototype {
            head: &SETTER_HEAD,
            upvalue_count: 1,
            register_count: 2,
            code: vec![
                Instruction::abc(op::SETUPVAL, 0, 0, 0),
                Instruction::abc(op::RETURN, 0, 1, 0),
            ],
            lines: vec![0, 0],
            ..Prototype::default()
        }
    }

    /// The length of the longest name that this function, or one nested in it, uses in a call.
    pub(super) fn name_len_max(&self) -> usize {
        let fields = self.code.iter().filter_map(|instruction| match instruction.op() {
            op::GETGLOBAL => Some(instruction.bx()),
            op::GETTABLE | op::SELF => instruction.c().checked_sub(FIRST_CONSTANT),
            _ => None,
        });
        let fields = fields.filter_map(|index| match self.constants.get(index as usize) {
            Some(Constant::String(name)) => Some(name.len()),
            _ => None,
        });
        let locals = self.locals.iter().map(|local| local.name.len());
        let inner = self.functions.iter().map(Prototype::name_len_max);
        fields.chain(locals).chain(inner).max().unwrap_or(0)
    }
}

/// Returns the header and the main function.
pub(super) fn read(chunk: &[u8]) -> Option<(&[u8], Prototype<'_>)> {
    let (header, rest) = chunk.split_at_checked(HEADER_BYTES)?;
    Some((header, Reader(rest).prototype()?))
}

pub(super) fn write(header: &[u8], main: &Prototype<'_>) -> Vec<u8> {
    let mut chunk = header.to_vec();
    main.write(&mut chunk);
    chunk
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn word(&mut self) -> Option<u32> {
        Some(u32::from_ne_bytes(self.bytes(4)?.try_into().ok()?))
    }

    /// A string is stored with a final zero, and an absent one with length 0.
    fn string(&mut self) -> Option<&'a [u8]> {
        let len = usize::from_ne_bytes(self.bytes(size_of::<usize>())?.try_into().ok()?);
        Some(&self.bytes(len)?[..len.saturating_sub(1)])
    }

    fn list<T>(&mut self, element: fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut list = Vec::new();
        for _ in 0..self.word()? {
            list.push(element(self)?);
        }
        Some(list)
    }

    fn constant(&mut self) -> Option<Constant<'a>> {
        Some(match self.byte()? {
            0 => Constant::Nil,
            1 => Constant::Boolean(self.byte()?),
            3 => Constant::Number { bits: u64::from_ne_bytes(self.bytes(8)?.try_into().ok()?) },
            4 => Constant::String(self.string()?),
            _ => return None,
        })
    }

    fn prototype(&mut self) -> Option<Prototype<'a>> {
        let start = self.0;
        self.string()?;
        let &[.., upvalue_count, parameter_count, vararg_flags] = self.bytes(11)? else {
            return None;
        };
        Some(Prototype {
            head: &start[..start.len() - self.0.len()],
            upvalue_count,
            argument_table: (vararg_flags & 4 != 0).then_some(parameter_count),
            register_count: self.byte()?,
            code: self.list(|it| it.word().map(Instruction))?,
            constants: self.list(Self::constant)?,
            functions: self.list(Self::prototype)?,
            lines: self.list(Self::word)?,
            locals: self.list(|reader| {
                Some(Local { name: reader.string()?, start: reader.word()?, end: reader.word()? })
            })?,
            upvalue_names: self.list(Self::string)?,
            ..Prototype::default()
        })
    }
}

impl<'a> Prototype<'a> {
    /// The constants and names of this function alone.
    pub(super) fn strings(&self) -> Vec<&'a [u8]> {
        let mut strings = self.upvalue_names.clone();
        strings.extend(self.locals.iter().map(|local| local.name));
        for constant in &self.constants {
            if let Constant::String(string) = constant {
                strings.push(string);
            }
        }
        strings
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.head);
        out.push(self.register_count);
        write_list(out, &self.code, |out, instruction| write_word(out, instruction.0));
        write_list(out, &self.constants, |out, constant| match *constant {
            Constant::Nil => out.push(0),
            Constant::Boolean(value) => out.extend_from_slice(&[1, value]),
            Constant::Number { bits } => {
                out.push(3);
                out.extend_from_slice(&bits.to_ne_bytes());
            }
            Constant::String(string) => {
                out.push(4);
                write_string(out, string);
            }
        });
        write_list(out, &self.functions, |out, function| function.write(out));
        write_list(out, &self.lines, |out, &line| write_word(out, line));
        write_list(out, &self.locals, |out, local| {
            write_string(out, local.name);
            write_word(out, local.start);
            write_word(out, local.end);
        });
        write_list(out, &self.upvalue_names, |out, name| write_string(out, name));
    }
}

fn write_word(out: &mut Vec<u8>, word: u32) {
    out.extend_from_slice(&word.to_ne_bytes());
}

fn write_string(out: &mut Vec<u8>, string: &[u8]) {
    out.extend_from_slice(&(string.len() + 1).to_ne_bytes());
    out.extend_from_slice(string);
    out.push(0);
}

fn write_list<T>(out: &mut Vec<u8>, list: &[T], element: fn(&mut Vec<u8>, &T)) {
    write_word(out, list.len() as u32);
    for item in list {
        element(out, item);
    }
}
