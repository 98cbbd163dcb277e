//! Makes `..` write a number with 14 digits, as Lua 5.1 does. Luau would write up to 17.
//!
//! `a .. b` becomes `a .. __join .. b`, which needs no parser. The metamethods in `sandbox.lua` then do the joining.

/// The script with each `..` rewritten; `None` if it defines that operator itself.
pub(super) fn rewritten(mut source: &[u8]) -> Option<Vec<u8>> {
    if end_of(source, b"__concat").is_some() {
        return None;
    }
    let mut out = Vec::with_capacity(source.len());
    while !source.is_empty() {
        let (token, rest) = source.split_at_checked(token_length(source).unwrap_or(source.len()))?;
        out.extend_from_slice(if token == b".." { b".. __join .." } else { token });
        source = rest;
    }
    Some(out)
}

/// The length of the comment, string or dots at the beginning, or else 1; `None` if it has no end.
fn token_length(source: &[u8]) -> Option<usize> {
    match source {
        [b'.', b'.', b'.' | b'=', ..] => Some(3),
        [b'.', b'.', ..] => Some(2),
        [b'-', b'-', rest @ ..] => {
            Some(2 + end_of(rest, &closing_bracket(rest).unwrap_or_else(|| vec![b'\n']))?)
        }
        [quote @ (b'"' | b'\'' | b'`'), ..] => {
            let mut at = 1;
            while source.get(at)? != quote {
                at += 1 + usize::from(source[at] == b'\\');
            }
            Some(at + 1)
        }
        _ => closing_bracket(source).map_or(Some(1), |closing| end_of(source, &closing)),
    }
}

/// What ends the long bracket at the beginning, such as `[==[`, if there is one.
fn closing_bracket(source: &[u8]) -> Option<Vec<u8>> {
    let rest = source.strip_prefix(b"[")?;
    let level = rest.iter().take_while(|byte| **byte == b'=').count();
    (rest.get(level) == Some(&b'[')).then(|| [b"]", &rest[..level], b"]"].concat())
}

fn end_of(source: &[u8], wanted: &[u8]) -> Option<usize> {
    source.windows(wanted.len()).position(|found| found == wanted).map(|at| at + wanted.len())
}
