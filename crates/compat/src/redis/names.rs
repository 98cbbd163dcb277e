//! Maps Redis keys and channels to resource names.
//!
//! No two of them get the same name. A key that is a valid name keeps it, and any other is [escaped](super::escape). The further
//! names that a library derives from a lock's may exceed the limit of a key: their end is replaced by a hash.

use crate::redis::checksum::sha1_hex;
use crate::redis::derived::is_derived;
use crate::redis::escape::{escaped, unescaped, valid_start};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::KEY_BYTES_MAX;
use crate::redis::number::integer;
use kunci_core::key::CHANNEL_SUFFIX;
use kunci_types::ResourceName;
use std::borrow::Cow;

/// The number of databases: as many as Redis has by default.
const DATABASES: u8 = 16;
/// The longest key or channel that is shortened.
const LONG_BYTES_MAX: usize = 2 * KEY_BYTES_MAX;
/// The length of a SHA-1 in hexadecimal.
const HASH_BYTES: usize = 40;
/// How much of a long name is kept, at most.
const KEPT_BYTES: usize = ResourceName::BYTES_MAX - CHANNEL_SUFFIX.len() - HASH_BYTES - 1;

/// A database of Redis. The keys of database 0 are names as they are, and those of database 1 begin with `db1/`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RedisDatabase(u8);

impl RedisDatabase {
    pub(crate) fn parse(word: &[u8]) -> CommandResult<Self> {
        let number = u8::try_from(integer(word)?).ok().filter(|number| *number < DATABASES);
        number.map(Self).ok_or_else(|| CommandFault::mistake("DB index is out of range"))
    }

    /// What its names begin with.
    pub(crate) fn prefix(self) -> String {
        if self.0 == 0 { String::new() } else { format!("db{}/", self.0) }
    }

    /// The name of one of its keys.
    pub(crate) fn name(self, key: &[u8]) -> CommandResult<ResourceName> {
        self.name_if(key, is_derived)
    }

    /// As [`Self::name`]. `may_be_long` is asked about a key above the limit.
    pub(crate) fn name_if(
        self,
        key: &[u8],
        may_be_long: impl FnOnce(&str) -> bool,
    ) -> CommandResult<ResourceName> {
        let is_too_long = key.len() > LONG_BYTES_MAX
            || (key.len() > KEY_BYTES_MAX && !may_be_long(&String::from_utf8_lossy(key)));
        if is_too_long {
            return Err(too_long("key", key.len(), KEY_BYTES_MAX));
        }
        Ok(NameSpace::Keys(self).name(key))
    }

    /// What the names of the keys begin with that begin with these bytes.
    pub(crate) fn start_of_names(self, start: &[u8]) -> String {
        NameSpace::Keys(self).start_of_names(start)
    }

    /// The Redis key for a resource name; `None` if the name doesn't belong to this database.
    pub(crate) fn key(self, name: &ResourceName) -> Option<Cow<'_, [u8]>> {
        let name = name.as_str();
        let is_own = Self::of_name(name) == self && !name.ends_with(CHANNEL_SUFFIX);
        is_own.then(|| NameSpace::Keys(self).word(name))
    }

    fn of_name(name: &str) -> Self {
        let number = name.strip_prefix("db").and_then(|rest| rest.split_once('/'));
        number.and_then(|(number, _)| Self::parse(number.as_bytes()).ok()).unwrap_or_default()
    }
}

/// The keys of one database, or the channels, which all databases share. A word is a key or a channel as its client sends it.
#[derive(Clone, Copy)]
enum NameSpace {
    Keys(RedisDatabase),
    Channels,
}

impl NameSpace {
    fn name(self, word: &[u8]) -> ResourceName {
        let (prefix, suffix) = self.affixes();
        if let Some(text) = str::from_utf8(word).ok().filter(|text| self.may_keep(text)) {
            let whole: Cow<'_, str> = if prefix.is_empty() && suffix.is_empty() {
                text.into()
            } else {
                [&prefix, text, suffix].concat().into()
            };
            let kept = match ResourceName::parse(&whole) {
                Ok(name) => Some(name).filter(|_| self.escaped_word(&whole).is_none()),
                // These are stored under their shortened names.
                Err(_) if is_derived(text) && whole.len() > ResourceName::BYTES_MAX => {
                    ResourceName::parse(&shortened(&[&prefix, text].concat(), suffix)).ok()
                }
                Err(_) => None,
            };
            if let Some(name) = kept {
                return name;
            }
        }
        let whole = [prefix.as_bytes(), word].concat();
        let (start, rest) = self.split(&whole);
        let text = escaped(start, rest);
        ResourceName::from_log(&if word.len() > KEY_BYTES_MAX {
            shortened(&text, suffix)
        } else {
            text + suffix
        })
    }

    /// The word for one of its names.
    fn word(self, name: &str) -> Cow<'_, [u8]> {
        self.escaped_word(name).map_or_else(|| self.without_affixes(name).as_bytes().into(), Cow::Owned)
    }

    /// The word that is escaped as this name, if there is one.
    fn escaped_word(self, name: &str) -> Option<Vec<u8>> {
        unescaped(self.without_affixes(name)).filter(|word| self.name(word).as_str() == name)
    }

    fn start_of_names(self, start: &[u8]) -> String {
        let whole = [self.affixes().0.as_bytes(), start].concat();
        let (start, rest) = self.split(&whole);
        let is_part_of_character =
            str::from_utf8(rest).is_err_and(|fault| fault.valid_up_to() == 0 && fault.error_len().is_none());
        if rest.is_empty() || is_part_of_character { start.to_owned() } else { escaped(start, rest) }
    }

    /// The beginning of a prefix and a word that stays as it is, and the rest.
    fn split(self, whole: &[u8]) -> (&str, &[u8]) {
        let mut start = valid_start(whole);
        if matches!(self, Self::Keys(own) if RedisDatabase::of_name(start) != own) {
            start = start.split('/').next().unwrap_or_default();
        }
        (start, &whole[start.len()..])
    }

    /// Whether a word, taken as it is, wouldn't have the name of a channel or of another database's key.
    fn may_keep(self, word: &str) -> bool {
        match self {
            Self::Keys(own) => {
                !word.ends_with(CHANNEL_SUFFIX) && (own.0 != 0 || RedisDatabase::of_name(word) == own)
            }
            Self::Channels => true,
        }
    }

    /// What its names begin and end with.
    fn affixes(self) -> (String, &'static str) {
        match self {
            Self::Keys(database) => (database.prefix(), ""),
            Self::Channels => (String::new(), CHANNEL_SUFFIX),
        }
    }

    fn without_affixes(self, name: &str) -> &str {
        let (prefix, suffix) = self.affixes();
        &name[prefix.len()..name.len() - suffix.len()]
    }
}

/// The name of the key that carries a channel's messages.
pub(crate) fn channel_name(channel: &[u8]) -> CommandResult<ResourceName> {
    if channel.len() > LONG_BYTES_MAX {
        return Err(too_long("channel", channel.len(), LONG_BYTES_MAX));
    }
    Ok(NameSpace::Channels.name(channel))
}

/// What the names of the channels begin with that begin with these bytes.
pub(crate) fn start_of_channel_names(start: &[u8]) -> String {
    NameSpace::Channels.start_of_names(start)
}

fn too_long(what: &str, bytes: usize, max: usize) -> CommandFault {
    CommandFault::refused(format_args!("the {what} has {bytes} bytes: expected at most {max}"))
}

/// A name for a text and a suffix that are too long together.
fn shortened(text: &str, suffix: &str) -> String {
    format!("{}#{}{suffix}", &text[..text.floor_char_boundary(KEPT_BYTES)], sha1_hex(text.as_bytes()))
}

/// The `end` of a name without its hash, if the name was shortened.
pub(crate) fn without_hash<'a>(name: &ResourceName, end: &'a str) -> Option<&'a str> {
    let (kept, hash) = end.rsplit_once('#')?;
    (hash.len() == HASH_BYTES && name.as_str().len() > KEPT_BYTES + HASH_BYTES - size_of::<char>())
        .then_some(kept)
}

/// Splits a name after the prefix of its database.
pub(crate) fn without_database(name: &str) -> (&str, &str) {
    name.split_at(RedisDatabase::of_name(name).prefix().len())
}

/// The Redis key for a resource name, in whichever database it is.
pub(crate) fn key_of(name: &ResourceName) -> Option<Cow<'_, [u8]>> {
    RedisDatabase::of_name(name.as_str()).key(name)
}

/// Whether a key of this name carries the messages of a channel.
pub(crate) fn is_channel(name: &ResourceName) -> bool {
    name.as_str().ends_with(CHANNEL_SUFFIX)
}

/// The channel whose messages a key carries, if it does.
pub(crate) fn channel_of(name: &ResourceName) -> Option<Cow<'_, [u8]>> {
    is_channel(name).then(|| NameSpace::Channels.word(name.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_valid_name_is_kept_and_any_other_key_is_escaped() {
        for (number, key, name) in [
            (0, &b"jobs/1"[..], "jobs/1"),
            (0, br"a\xff%FF 50%bytes:x", r"a\xff%FF 50%bytes:x"),
            (0, b"db16/x", "db16/x"),
            (1, b"x", "db1/x"),
            (1, b"", "db1/"),
            (0, b"", "%bytes:"),
            (0, b"\xac\xed\x00\x05t\x00\x0dlock:order:42", "%bytes:%AC%ED%00%05t%00%0Dlock:order:42"),
            (2, b"jobs/\x1b[2J", "db2/jobs/%bytes:%1B%5B2J"),
            (0, "é/e\u{301}".as_bytes(), "é/e%bytes:%CC%81"),
            (0, b" a", "%bytes:%20a"),
            (0, b"a ", "a %bytes:"),
            (0, b"db1/x", "db1%bytes:/x"),
            (0, b"a#channel", "a#channel%bytes:"),
            (0, b"a%bytes:%FF", "a%bytes:%FF%bytes:"),
        ] {
            assert_eq!(RedisDatabase(number).name(key).unwrap().as_str(), name);
        }
    }

    /// It is the counter of Redisson's fenced lock, which must not begin again.
    #[test]
    fn a_long_key_of_a_library_has_the_name_under_which_it_is_stored() {
        let key = format!("redisson_lock_token:{{{}}}", "n".repeat(256));
        let stored = format!("{}#{}", &key[..207], sha1_hex(key.as_bytes()));
        assert_eq!(RedisDatabase(0).name(key.as_bytes()).unwrap().as_str(), stored);
    }

    #[test]
    fn the_longest_key_has_a_name_that_an_operator_can_give() {
        let longest = [0xff; KEY_BYTES_MAX];
        for name in [RedisDatabase(15).name(&longest), channel_name(&longest)] {
            assert!(ResourceName::parse_listed(name.unwrap().as_str()).is_ok());
        }
        assert!(RedisDatabase(0).name(&[b'a'; KEY_BYTES_MAX + 1]).is_err());
    }

    fn words() -> impl Strategy<Value = Vec<u8>> {
        let texts =
            "db1/|db0/|x|/|#channel|%bytes:|%FF|%0A|%| |\n|e|\u{301}|\u{323}|é|\u{1100}|\u{1161}|\u{3000}";
        let texts = texts.split('|').map(Vec::from).chain([vec![0xff], vec![0xc3], vec![b'n'; 120]]);
        prop::collection::vec(prop::sample::select(Vec::from_iter(texts)), 0..7)
            .prop_map(|parts| parts.concat())
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_000))]

        #[test]
        fn a_name_belongs_to_one_key_or_one_channel(number in 0..3_u8, word in words()) {
            let owners = |name: &ResourceName| -> Vec<(u8, Vec<u8>)> {
                (0..DATABASES).filter_map(|n| Some((n, RedisDatabase(n).key(name)?.into_owned()))).collect()
            };
            let (key, channel) = (RedisDatabase(number).name(&word).unwrap(), channel_name(&word).unwrap());
            prop_assert_eq!((owners(&key), channel_of(&key)), (vec![(number, word.clone())], None));
            prop_assert_eq!((owners(&channel), channel_of(&channel)), (vec![], Some(word.into())));
            for name in [key, channel] {
                prop_assert_eq!(ResourceName::parse_listed(name.as_str()), Ok(name));
            }
        }

        #[test]
        fn the_start_of_a_key_gives_the_start_of_its_name(number in 0..2_u8, word in words(), cut: prop::sample::Index) {
            let (database, start) = (RedisDatabase(number), &word[..cut.index(word.len() + 1)]);
            prop_assert!(database.name(&word).unwrap().as_str().starts_with(&database.start_of_names(start)));
            prop_assert!(channel_name(&word).unwrap().as_str().starts_with(&start_of_channel_names(start)));
        }
    }
}
