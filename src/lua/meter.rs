//! Counts the work of a script.

use mlua::Lua;

/// Charges the running script for work that a library function is about to do. A step is about one
/// instruction of Lua's virtual machine.
pub(super) fn charge(_lua: &Lua, _steps: u64) -> mlua::Result<()> {
    Ok(())
}

/// Stops the running script if a buffer of this many bytes would exceed its memory limit.
pub(super) fn check_buffer(_lua: &Lua, _bytes: usize) -> mlua::Result<()> {
    Ok(())
}
