//! A node's bounded cache of scripts, by their SHA-1.
//!
//! No client can change what another client's `EVALSHA` runs. Scripts aren't replicated: a client that gets `NOSCRIPT` sends the
//! text.

use super::LuaScript;
use crate::redis::checksum::sha1_hex;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{OWN_SCRIPTS_MAX, SCRIPTS_MAX};
use bytes::Bytes;
use kunci_process::{ClientMemory, MemoryUse, Reservation};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The scripts of a connection that are part of what it costs.
const OWN_BYTES_ALLOWED: usize = 2 << 10;

/// The scripts of all connections. The least recently used one is evicted first.
#[derive(Default)]
pub(crate) struct ScriptCache(Mutex<KeptScripts>);

#[derive(Default)]
struct KeptScripts {
    /// Each with the number of its last use.
    by_hash: BTreeMap<String, (Arc<LuaScript>, u64)>,
    uses: u64,
}

impl ScriptCache {
    fn kept(&self) -> MutexGuard<'_, KeptScripts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, hash: &str) -> Option<Arc<LuaScript>> {
        let kept = &mut *self.kept();
        let (script, used) = kept.by_hash.get_mut(hash)?;
        kept.uses += 1;
        *used = kept.uses;
        Some(script.clone())
    }

    fn load(&self, hash: &str, text: &Bytes) -> CommandResult<Arc<LuaScript>> {
        match self.get(hash) {
            Some(script) if script.text == text => return Ok(script),
            // An attacker can construct two texts with the same SHA-1.
            Some(_) => return Err(CommandFault::refused("another script has the same SHA-1: change a byte")),
            None => {}
        }
        let script = Arc::new(LuaScript::compile(text)?);
        let kept = &mut *self.kept();
        kept.uses += 1;
        kept.by_hash.entry(hash.to_owned()).or_insert((script.clone(), kept.uses));
        if kept.by_hash.len() > SCRIPTS_MAX {
            let oldest = kept.by_hash.values().map(|(_, used)| *used).min();
            kept.by_hash.retain(|_, (_, used)| Some(*used) != oldest);
        }
        Ok(script)
    }
}

/// The scripts as one connection sees them. It keeps the last texts that it sent, so that a flood of others' scripts can't
/// come between its `SCRIPT LOAD` and its `EVALSHA`. It keeps fewer while the node is short of memory.
pub(crate) struct OwnScripts {
    shared: Arc<ScriptCache>,
    sent: VecDeque<(String, Bytes)>,
    memory: Reservation,
}

impl OwnScripts {
    pub(crate) fn new(shared: Arc<ScriptCache>, memory: &ClientMemory) -> Self {
        Self { shared, sent: VecDeque::new(), memory: memory.reservation(MemoryUse::Wait, OWN_BYTES_ALLOWED) }
    }

    /// The script with this text, and its hash.
    pub(crate) fn load(&mut self, text: &Bytes) -> CommandResult<(Arc<LuaScript>, String)> {
        let hash = sha1_hex(text);
        let script = self.shared.load(&hash, text)?;
        self.sent.retain(|(other, _)| *other != hash);
        self.sent.push_front((hash.clone(), text.clone()));
        self.sent.truncate(OWN_SCRIPTS_MAX);
        while self.memory.try_resize(self.sent.iter().map(|(_, text)| text.len()).sum()).is_err() {
            self.sent.pop_back();
        }
        Ok((script, hash))
    }

    pub(crate) fn get(&self, hash: &[u8]) -> Option<Arc<LuaScript>> {
        let mut digits = <[u8; 40]>::try_from(hash).ok()?;
        digits.make_ascii_lowercase();
        let hash = str::from_utf8(&digits).ok()?;
        match self.sent.iter().find(|(own, _)| *own == hash) {
            Some((_, text)) => self.shared.load(hash, text).ok(),
            None => self.shared.get(hash),
        }
    }

    /// Forgets the node's scripts and this connection's.
    pub(crate) fn flush(&mut self) {
        self.sent.clear();
        self.memory.resize(0);
        self.shared.kept().by_hash.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_scripts_is_bounded_and_takes_none_from_the_connection_that_sent_it() {
        let shared = Arc::new(ScriptCache::default());
        let [mut victim, mut flooder] =
            [(); 2].map(|()| OwnScripts::new(shared.clone(), &ClientMemory::default()));
        let (_, hash) = victim.load(&"return 1".into()).unwrap();
        assert_eq!(hash, "e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
        assert!(flooder.get(hash.to_uppercase().as_bytes()).is_some());
        for number in 2..1_000 {
            flooder.load(&format!("return {number}").into()).unwrap();
        }
        assert_eq!((shared.kept().by_hash.len(), flooder.sent.len()), (SCRIPTS_MAX, OWN_SCRIPTS_MAX));
        assert!(flooder.get(hash.as_bytes()).is_none());
        assert!(victim.get(hash.as_bytes()).is_some());
    }

    #[test]
    fn a_second_text_with_the_same_hash_replaces_nothing() {
        let shared = ScriptCache::default();
        shared.load("same", &"return 1".into()).unwrap();
        assert!(shared.load("same", &"return 2".into()).is_err());
        assert_eq!(shared.get("same").unwrap().text, "return 1");
    }
}
