// Package text encodes and decodes JSON strings losslessly.
//
// JSON can encode a lone surrogate, such as \ud83d, and the protocol allows one in a value (spec.md,
// "Encoding"). The standard library replaces it with U+FFFD. This package keeps it as three bytes, as in
// WTF-8.
package text

import (
	"strings"
	"unicode/utf8"
)

const (
	firstSurrogate = 0xd800
	firstLow       = 0xdc00
	lastSurrogate  = 0xdfff
	// The first byte of every surrogate, and of some valid characters.
	leadByte = "\xed"
)

const hex = "0123456789abcdef"

// Scan parses a JSON string at the start of s. It returns the decoded string and the remaining input.
func Scan(s string) (value, rest string, ok bool) {
	if len(s) == 0 || s[0] != '"' {
		return "", s, false
	}
	start, i := 1, 1
	var b strings.Builder
	for i < len(s) {
		switch c := s[i]; {
		case c == '"':
			value = s[start:i]
			if b.Len() > 0 {
				b.WriteString(value)
				value = b.String()
			}
			return join(value), s[i+1:], true
		case c < ' ':
			return "", s, false
		case c != '\\':
			i++
		default:
			b.WriteString(s[start:i])
			length := unescape(s[i+1:], &b)
			if length == 0 {
				return "", s, false
			}
			i += 1 + length
			start = i
		}
	}
	return "", s, false
}

// unescape decodes the escape sequence after a backslash and returns its length, or 0 if it is invalid.
func unescape(s string, b *strings.Builder) int {
	if s == "" {
		return 0
	}
	if at := strings.IndexByte(`"\/bfnrt`, s[0]); at >= 0 {
		b.WriteByte("\"\\/\b\f\n\r\t"[at])
		return 1
	}
	if s[0] != 'u' || len(s) < 5 {
		return 0
	}
	unit := rune(0)
	for _, digit := range []byte(s[1:5]) {
		value := strings.IndexByte(hex, digit|0x20)
		if value < 0 || digit < '0' {
			return 0
		}
		unit = unit<<4 | rune(value)
	}
	if firstSurrogate <= unit && unit <= lastSurrogate {
		b.Write([]byte{0xed, 0x80 | byte(unit>>6&0x3f), 0x80 | byte(unit&0x3f)})
	} else {
		b.WriteRune(unit)
	}
	return 5
}

// surrogateAt returns the surrogate at the start of s, or 0.
func surrogateAt(s string) rune {
	if len(s) < 3 || s[0] != 0xed || s[1]&0xe0 != 0xa0 || s[2]&0xc0 != 0x80 {
		return 0
	}
	return 0xd000 | rune(s[1]&0x3f)<<6 | rune(s[2]&0x3f)
}

// join combines adjacent surrogates into one character, so that equal texts compare equal.
func join(s string) string {
	if !strings.Contains(s, leadByte) {
		return s
	}
	var b strings.Builder
	start := 0
	for i := 0; i < len(s); i++ {
		high, low := surrogateAt(s[i:]), rune(0)
		if high != 0 && high < firstLow {
			low = surrogateAt(s[i+3:])
		}
		if low < firstLow {
			continue
		}
		b.WriteString(s[start:i])
		b.WriteRune(0x10000 + (high-firstSurrogate)<<10 + (low - firstLow))
		start = i + 6
		i += 5
	}
	return b.String() + s[start:]
}

// Valid reports whether s is valid UTF-8, allowing lone surrogates.
func Valid(s string) bool {
	for len(s) > 0 && !utf8.ValidString(s) {
		r, size := utf8.DecodeRuneInString(s)
		if r == utf8.RuneError && size == 1 {
			if surrogateAt(s) == 0 {
				return false
			}
			size = 3
		}
		s = s[size:]
	}
	return true
}

// Quote encodes s exactly like JavaScript's JSON.stringify, escaping only quotes, backslashes, control
// characters and lone surrogates. Invalid bytes become U+FFFD.
func Quote(s string) []byte {
	b := append(make([]byte, 0, len(s)+2), '"')
	for i := 0; i < len(s); {
		c := s[i]
		if ' ' <= c && c < utf8.RuneSelf && c != '"' && c != '\\' {
			b = append(b, c)
			i++
			continue
		}
		if c < utf8.RuneSelf {
			b = appendEscaped(b, c)
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		if unit := surrogateAt(s[i:]); r == utf8.RuneError && size == 1 && unit != 0 {
			b = append(b, '\\', 'u', hex[unit>>12&15], hex[unit>>8&15], hex[unit>>4&15], hex[unit&15])
			size = 3
		} else {
			b = utf8.AppendRune(b, r)
		}
		i += size
	}
	return append(b, '"')
}

func appendEscaped(b []byte, c byte) []byte {
	if at := strings.IndexByte("\"\\\b\f\n\r\t", c); at >= 0 {
		return append(b, '\\', `"\bfnrt`[at])
	}
	return append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
}

// Printable replaces lone surrogates and invalid bytes with U+FFFD.
func Printable(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		if surrogateAt(s[i:]) != 0 {
			b.WriteRune(utf8.RuneError)
			i += 3
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		b.WriteRune(r)
		i += size
	}
	return b.String()
}
