//! The fields of INFO, in either protocol.

use super::Connection;

pub fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.trim_start_matches('+').strip_prefix(name)?.strip_prefix(':'))
}

#[track_caller]
pub fn info_number(info: &str, name: &str) -> usize {
    let number = info_field(info, name).and_then(|value| value.parse().ok());
    number.unwrap_or_else(|| panic!("no number for {name} in {info}"))
}

impl Connection {
    #[track_caller]
    pub fn info(&mut self, name: &str) -> usize {
        info_number(&self.request("INFO").join("\n"), name)
    }
}
