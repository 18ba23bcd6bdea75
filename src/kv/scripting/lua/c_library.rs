//! The C functions that Lua 5.1.5 imports, and why no result of a script depends on them.
//!
//! The libraries `io`, `os`, `package`, `debug` and Lua's own `math` are never opened. A test fails
//! if the rest of the interpreter imports a function that this table lacks.
//!
//! | function | why the result is the same everywhere |
//! |---|---|
//! | `strtod`, `strtoul` | Rust reads all numbers but small integers: see [`super::conversions`] |
//! | `sprintf` | Rust prints numbers, and Lua prints only integers in its own messages |
//! | `pow`, `floor` | guards compute ^ and % in Rust, and the compiler may not fold them |
//! | `strcoll`, `localeconv` | the C locale compares bytes, and has a decimal point |
//! | `ctype`, `isalnum`, `isalpha`, `iscntrl`, `isdigit` | the C locale has only ASCII |
//! | `islower`, `ispunct`, `isspace`, `isupper`, `isxdigit`, `tolower`, `toupper` | likewise |
//! | `realloc`, `free` | addresses are never shown or hashed |
//! | `memchr`, `memcmp`, `bcmp`, `memcpy`, `memmove`, `memset` | C specifies them exactly |
//! | `strcat`, `strchr`, `strcmp`, `strcpy`, `stpcpy`, `strcspn`, `strlen` | likewise |
//! | `strncat`, `strncpy`, `strpbrk`, `strstr` | likewise |
//! | `setjmp`, `longjmp` | they raise errors, and compute nothing |
//! | `fopen`, `freopen`, `fclose`, `fread`, `getc`, `ungetc` | scripts have no loadfile or dofile |
//! | `feof`, `ferror`, `errno`, `strerror`, `stdin` | likewise |
//! | `fputs`, `fputc`, `fwrite`, `stdout` | scripts have no print |
//! | `exit`, `fprintf`, `stderr` | they serve unprotected calls, and every call is protected |
//!
//! A process is in the C locale until it calls `setlocale`, whatever `LANG` and `LC_ALL` say. The
//! server never calls it, and neither may a program that embeds the state machine.
//!
//! No result depends on the processor either. Every NaN is printed and packed alike, and the
//! libraries cast numbers and lay out a `struct` as x86-64 does. But servers must have 64-bit
//! pointers, because the size of a pointer decides where a script reaches its memory limit.
//!
//! Entries of cluster version 6 keep their results, so they still read numbers with `strtod`, and
//! their `error` prints a number with `sprintf`. glibc before 2.41 rounds some numbers below
//! 2.3e-308 wrongly. A server that replays such entries must therefore keep its C library.
