//! Lossless encoding and decoding of JSON strings.
//!
//! JSON can encode a lone surrogate, such as `\ud83d`, and the protocol allows one in a value, but a `String`
//! cannot hold it. This module represents text as UTF-16 units.

/// Maximum nesting depth of an unknown field.
const MAX_DEPTH: usize = 100;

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
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    text.chars().for_each(|character| escape(character, &mut quoted));
    quoted.push('"');
    quoted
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

/// A JSON tokenizer. It does not decode strings.
pub(crate) struct Reader<'a> {
    rest: &'a str,
}

/// A JSON token.
pub(crate) enum Piece<'a> {
    /// A string literal, including its quotes.
    Text(&'a str),
    /// An unparsed number.
    Number(&'a str),
    Truth(bool),
    Null,
    /// The opening bracket has been consumed.
    Object,
    Array,
}

impl<'a> Reader<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { rest: text }
    }

    /// Whether only whitespace remains.
    pub fn is_at_end(&mut self) -> bool {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n']);
        self.rest.is_empty()
    }

    /// Consumes the character if it is next.
    fn take(&mut self, sign: char) -> bool {
        let found = !self.is_at_end() && self.rest.starts_with(sign);
        if found {
            self.rest = &self.rest[sign.len_utf8()..];
        }
        found
    }

    pub fn piece(&mut self) -> Option<Piece<'a>> {
        if self.take('{') {
            return Some(Piece::Object);
        }
        if self.take('[') {
            return Some(Piece::Array);
        }
        if self.rest.starts_with('"') {
            return self.text().map(Piece::Text);
        }
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && !"+-.".contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        match word {
            "true" => Some(Piece::Truth(true)),
            "false" => Some(Piece::Truth(false)),
            "null" => Some(Piece::Null),
            _ => word.parse::<f64>().ok().filter(|number| number.is_finite()).map(|_| Piece::Number(word)),
        }
    }

    fn text(&mut self) -> Option<&'a str> {
        let bytes = self.rest.as_bytes();
        let mut end = 1;
        while *bytes.get(end)? != b'"' {
            end += if bytes[end] == b'\\' { 2 } else { 1 };
        }
        let (literal, rest) = self.rest.split_at(end + 1);
        self.rest = rest;
        Some(literal)
    }

    /// Returns the next member name of an object, or `Some(None)` at its end.
    pub fn member(&mut self, is_first: bool) -> Option<Option<String>> {
        if self.take('}') {
            return Some(None);
        }
        if !is_first && !self.take(',') || self.is_at_end() || !self.rest.starts_with('"') {
            return None;
        }
        let name = unquote(self.text()?)?;
        self.take(':').then_some(Some(name))
    }

    /// Skips the rest of a value.
    pub fn skip(&mut self, piece: &Piece, depth: usize) -> Option<()> {
        let mut is_first = true;
        match piece {
            Piece::Object | Piece::Array if depth > MAX_DEPTH => return None,
            Piece::Object => {
                while self.member(is_first)?.is_some() {
                    let inner = self.piece()?;
                    self.skip(&inner, depth + 1)?;
                    is_first = false;
                }
            }
            Piece::Array => {
                while !self.take(']') {
                    if !is_first && !self.take(',') {
                        return None;
                    }
                    let inner = self.piece()?;
                    self.skip(&inner, depth + 1)?;
                    is_first = false;
                }
            }
            _ => (),
        }
        Some(())
    }
}

/// Decodes a string literal, replacing lone surrogates with U+FFFD.
pub(crate) fn unquote(literal: &str) -> Option<String> {
    let inner = literal.strip_prefix('"')?.strip_suffix('"')?;
    if !inner.bytes().any(|byte| byte == b'\\' || byte < b' ') {
        return Some(inner.to_owned());
    }
    units(literal).map(|text| String::from_utf16_lossy(&text))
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
