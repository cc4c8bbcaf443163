//! Lossless encoding and decoding of JSON strings.
//!
//! JSON can encode a lone surrogate, such as `\ud83d`, and the protocol allows one in a value, but a `String`
//! cannot hold it. This module represents text as UTF-16 units.

/// Parses a JSON string at the start of `text`. Returns the decoded string and the remaining input.
pub fn scan(text: &[u16]) -> Option<(Vec<u16>, &[u16])> {
    let mut said = Vec::new();
    let mut rest = text.strip_prefix(&[u16::from(b'"')])?;
    loop {
        let (&unit, behind) = rest.split_first()?;
        rest = behind;
        match u8::try_from(unit) {
            Ok(b'"') => return Some((said, rest)),
            Ok(0..=0x1f) => return None,
            Ok(b'\\') => {
                let (&letter, behind) = rest.split_first()?;
                rest = behind;
                said.push(match u8::try_from(letter).ok()? {
                    sign @ (b'"' | b'\\' | b'/') => sign.into(),
                    b'b' => 8,
                    b'f' => 12,
                    b'n' => 10,
                    b'r' => 13,
                    b't' => 9,
                    b'u' => {
                        let (digits, behind) = rest.split_at_checked(4)?;
                        rest = behind;
                        hexadecimal(digits)?
                    }
                    _ => return None,
                });
            }
            _ => said.push(unit),
        }
    }
}

fn hexadecimal(digits: &[u16]) -> Option<u16> {
    digits.iter().try_fold(0, |sum, &digit| {
        let value = char::from_u32(digit.into())?.to_digit(16)?;
        Some(sum << 4 | u16::try_from(value).ok()?)
    })
}

/// Decodes a JSON string literal with its quotes, such as `AppRequest::json`.
pub fn units(literal: &str) -> Option<Vec<u16>> {
    let text: Vec<u16> = literal.encode_utf16().collect();
    scan(&text).filter(|(_, rest)| rest.is_empty()).map(|(said, _)| said)
}

/// Encodes a string exactly like `JSON.stringify`, escaping only quotes, backslashes, control characters and
/// lone surrogates.
pub fn quote(text: &str) -> String {
    serde_json::to_string(text).expect("every string can be encoded")
}

/// Like [`quote`], for text that may contain lone surrogates.
pub fn quote_units(text: &[u16]) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for character in char::decode_utf16(text.iter().copied()) {
        match character {
            Ok(character) => escape(character, &mut quoted),
            Err(half) => quoted.push_str(&format!("\\u{:04x}", half.unpaired_surrogate())),
        }
    }
    quoted.push('"');
    quoted
}

fn escape(character: char, quoted: &mut String) {
    match character {
        '"' => quoted.push_str("\\\""),
        '\\' => quoted.push_str("\\\\"),
        '\u{8}' => quoted.push_str("\\b"),
        '\u{c}' => quoted.push_str("\\f"),
        '\n' => quoted.push_str("\\n"),
        '\r' => quoted.push_str("\\r"),
        '\t' => quoted.push_str("\\t"),
        '\0'..='\u{1f}' => quoted.push_str(&format!("\\u{:04x}", u32::from(character))),
        _ => quoted.push(character),
    }
}

/// Decodes a string literal, replacing lone surrogates with U+FFFD.
pub(crate) fn unquote(literal: &str) -> Option<String> {
    serde_json::from_str(literal).ok().or_else(|| units(literal).map(|text| String::from_utf16_lossy(&text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_come_back_equal() {
        for text in ["", "\0\u{1f}\u{7f}", "\u{2028}<&>/", "\"\\\u{8}\u{c}\n\r\t", "é漢😀"] {
            assert_eq!(unquote(&quote(text)).as_deref(), Some(text));
        }
        assert_eq!(unquote(r#""\ud83d\ude00 \u0041 \/ \ud83d""#).as_deref(), Some("😀 A / \u{fffd}"));
        assert_eq!(quote_units(&units(r#""\ud83D a \uDE00""#).unwrap()), r#""\ud83d a \ude00""#);
    }

    #[test]
    fn what_is_no_string_is_refused() {
        for literal in ["", "a", "\"", "\"a", r#""\""#, r#""\x41""#, r#""\u00g0""#, r#""\u004""#, "\"\n\"", r#""a" "#] {
            assert_eq!(units(literal), None, "{literal}");
        }
    }
}
