//! Reads and writes messages as the JSON of etcd's gateway: 64-bit numbers as strings, bytes in base64, enums by name, zero
//! fields left out.
//!
//! An error never quotes a value, because it may be a secret.

use base64::Engine as _;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, STANDARD};
use serde_json::{Map, Value};

/// The names of the variants of a field's enum, by number; empty for other fields.
pub(crate) type EnumWords = &'static [&'static str];

/// Protobuf's JSON takes base64 with and without padding, in both alphabets.
const LENIENT: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
const PLAIN: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::STANDARD, LENIENT);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::URL_SAFE, LENIENT);

/// A message or a field.
pub(crate) trait GatewayJson: Default + PartialEq {
    /// Reads it, or says what was expected.
    fn read(json: &Value, words: EnumWords) -> Result<Self, String>;
    fn write(&self, words: EnumWords) -> Value;
}

/// The fields of a message.
pub(crate) fn object(json: &Value) -> Result<&Map<String, Value>, String> {
    json.as_object().ok_or_else(|| "expected an object".to_owned())
}

/// Reads the field `name`, which may be spelled `range_end` or `rangeEnd`.
pub(crate) fn read_field<T: GatewayJson>(
    fields: &Map<String, Value>,
    name: &str,
    words: EnumWords,
) -> Result<T, String> {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    match fields.iter().find(|(found, _)| letters(found).eq(letters(name))) {
        None | Some((_, Value::Null)) => Ok(T::default()),
        Some((_, json)) => T::read(json, words).map_err(|fault| format!("{name}: {fault}")),
    }
}

/// Writes a field, unless it is zero.
pub(crate) fn write_field<T: GatewayJson>(
    field: &T,
    name: &str,
    words: EnumWords,
) -> Option<(String, Value)> {
    (*field != T::default()).then(|| (name.to_owned(), field.write(words)))
}

macro_rules! numbers {
    ($($kind:ident by $from_number:ident),+) => {$(
        impl GatewayJson for $kind {
            fn read(json: &Value, _: EnumWords) -> Result<Self, String> {
                let number = json.$from_number().or_else(|| json.as_str()?.parse().ok());
                number.ok_or_else(|| "expected a whole number of 64 bits".to_owned())
            }

            fn write(&self, _: EnumWords) -> Value {
                self.to_string().into()
            }
        }
    )+};
}
numbers!(i64 by as_i64, u64 by as_u64);

/// Every `i32` is an enum.
impl GatewayJson for i32 {
    fn read(json: &Value, words: EnumWords) -> Result<Self, String> {
        let found = words.iter().zip(0..).find(|(word, number)| json == **word || json == number);
        found.map(|(_, number)| number).ok_or_else(|| format!("expected one of {}", words.join(", ")))
    }

    fn write(&self, words: EnumWords) -> Value {
        let word = usize::try_from(*self).ok().and_then(|number| words.get(number));
        word.map_or_else(|| (*self).into(), |word| (*word).into())
    }
}

impl GatewayJson for bool {
    fn read(json: &Value, _: EnumWords) -> Result<Self, String> {
        json.as_bool().ok_or_else(|| "expected true or false".to_owned())
    }

    fn write(&self, _: EnumWords) -> Value {
        (*self).into()
    }
}

impl GatewayJson for String {
    fn read(json: &Value, _: EnumWords) -> Result<Self, String> {
        json.as_str().map(str::to_owned).ok_or_else(|| "expected a string".to_owned())
    }

    fn write(&self, _: EnumWords) -> Value {
        self.as_str().into()
    }
}

impl GatewayJson for Vec<u8> {
    fn read(json: &Value, _: EnumWords) -> Result<Self, String> {
        let bytes = json.as_str().and_then(|text| PLAIN.decode(text).or_else(|_| URL_SAFE.decode(text)).ok());
        bytes.ok_or_else(|| "expected a string in base64".to_owned())
    }

    fn write(&self, _: EnumWords) -> Value {
        STANDARD.encode(self).into()
    }
}

impl<T: GatewayJson> GatewayJson for Vec<T> {
    fn read(json: &Value, words: EnumWords) -> Result<Self, String> {
        let items = json.as_array().ok_or("expected an array")?;
        items.iter().map(|item| T::read(item, words)).collect()
    }

    fn write(&self, words: EnumWords) -> Value {
        self.iter().map(|item| item.write(words)).collect()
    }
}

impl<T: GatewayJson> GatewayJson for Option<T> {
    fn read(json: &Value, words: EnumWords) -> Result<Self, String> {
        T::read(json, words).map(Some)
    }

    fn write(&self, words: EnumWords) -> Value {
        self.as_ref().map_or(Value::Null, |message| message.write(words))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::wire::{KvEvent, LeaseTimeToLiveResponse, RangeRequest, TxnRequest};
    use serde_json::json;

    #[test]
    fn each_spelling_of_a_request_is_read_alike() {
        let one = json!({"key": "+/8=", "range_end": "Yg==", "limit": 1, "sort_order": 2, "other": [], "revision": null});
        let two = json!({"key": "-_8", "rangeEnd": "Yg", "limit": "1", "sortOrder": "DESCEND"});
        let read = RangeRequest::read(&one, &[]).unwrap();
        assert_eq!((read.key.as_slice(), read.limit, read.sort_order), (&[0xfb, 0xff][..], 1, 2));
        assert_eq!(RangeRequest::read(&two, &[]).unwrap(), read);
    }

    #[test]
    fn an_answer_has_numbers_as_strings_enums_as_words_and_no_zero() {
        let keys = vec![b"a".to_vec()];
        let answer = LeaseTimeToLiveResponse { header: None, id: i64::MAX, ttl: 0, granted_ttl: 5, keys };
        assert_eq!(
            answer.write(&[]),
            json!({"ID": "9223372036854775807", "grantedTTL": "5", "keys": ["YQ=="]})
        );
        assert_eq!(KvEvent { kind: 1, ..KvEvent::default() }.write(&[]), json!({"type": "DELETE"}));
    }

    #[test]
    fn a_fault_names_its_field_and_not_its_value() {
        let request = json!({"success": [{"request_put": {"value": "secret!"}}]});
        let fault = TxnRequest::read(&request, &[]).unwrap_err();
        assert_eq!(fault, "success: request_put: value: expected a string in base64");
    }
}
