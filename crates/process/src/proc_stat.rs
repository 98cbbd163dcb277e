//! Reads the `stat` file that Linux has in `/proc` for each process and thread.

use std::io;
use std::str::FromStr;

/// The fields of a `stat` file, without the program's name.
#[derive(Clone, Debug)]
pub struct ProcStat {
    /// The fields with spaces between them, and with a dash in the place of the name.
    fields: String,
}

impl ProcStat {
    /// Reads a file such as `/proc/self/stat`.
    ///
    /// # Errors
    /// The system's error if the file can't be read, and `InvalidData` if it isn't a `stat` file.
    pub fn read(path: &str) -> io::Result<Self> {
        Self::parse(&std::fs::read(path)?)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, format!("{path} isn't as expected")))
    }

    /// `None` unless the bytes have a program's name in parentheses.
    pub fn parse(stat: &[u8]) -> Option<Self> {
        // The name may have any bytes: spaces, parentheses, and such as aren't UTF-8.
        let stat = String::from_utf8_lossy(stat);
        let (pid, rest) = stat.split_once(" (")?;
        let (_, after_name) = rest.rsplit_once(") ")?;
        Some(Self { fields: format!("{pid} - {after_name}") })
    }

    /// The field that has this number in `proc_pid_stat(5)`, where the process id is field 1. `None` if the field is missing,
    /// or isn't a `T`.
    pub fn field<T: FromStr>(&self, number: usize) -> Option<T> {
        self.fields.split_ascii_whitespace().nth(number.checked_sub(1)?)?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_programs_name_may_have_any_bytes() {
        let stat = ProcStat::parse(b"12 (a) S 1 (\xff\n) R 7\n").unwrap();

        assert_eq!((stat.field(1), stat.field(3), stat.field(4)), (Some(12), Some('R'), Some(7)));
        assert_eq!(stat.field::<u32>(5), None);
    }
}
