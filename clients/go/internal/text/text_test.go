package text

import (
	"encoding/json"
	"testing"
	"testing/quick"
	"unicode/utf8"
)

func TestScan(t *testing.T) {
	for _, c := range []struct{ literal, value, rest string }{
		{`""`, "", ""},
		{`"a" b`, "a", " b"},
		{`"\"\\\/\b\f\n\r\t"`, "\"\\/\b\f\n\r\t", ""},
		{`"\u0041\u00E9\u6f22"`, "Aé漢", ""},
		{`"\ud83d\ude00"`, "😀", ""},
		{`"\ud83d"`, "\xed\xa0\xbd", ""},
		{`"\ude00\ud83d"`, "\xed\xb8\x80\xed\xa0\xbd", ""},
		{"\"\xed\xa0\xbd\\ude00x\"", "😀x", ""},
	} {
		if value, rest, ok := Scan(c.literal); value != c.value || rest != c.rest || !ok {
			t.Errorf("Scan(%s) = %q, %q, %t", c.literal, value, rest, ok)
		}
	}
	for _, literal := range []string{``, `a`, `"`, `"a`, `"\`, `"\x41"`, `"\u00g0"`, `"\u004"`, "\"\n\"", `"\u00 0"`, `"\U0041"`} {
		if value, _, ok := Scan(literal); ok {
			t.Errorf("Scan(%s) = %q", literal, value)
		}
	}
}

func TestQuoteComesBackEqual(t *testing.T) {
	same := func(s string, unit uint16) bool {
		text := s + string(rune(unit))
		if 0xd800 <= unit && unit <= 0xdfff {
			text = s + string([]byte{0xed, 0x80 | byte(unit>>6&0x3f), 0x80 | byte(unit&0x3f)})
		}
		value, rest, ok := Scan(string(Quote(text)))
		return ok && value == text && rest == "" && Valid(text) && utf8.ValidString(Printable(text))
	}
	if err := quick.Check(same, &quick.Config{MaxCount: 2000}); err != nil {
		t.Error(err)
	}
}

func TestQuoteIsJSON(t *testing.T) {
	for _, s := range []string{"", "\x00\x1f\x7f", "\u2028<&>/", "\"\\\b\f\n\r\t", "é漢😀"} {
		var back string
		if err := json.Unmarshal(Quote(s), &back); err != nil || back != s {
			t.Errorf("Quote(%q) = %s: %v", s, Quote(s), err)
		}
	}
	if quoted := string(Quote("a\xffb")); quoted != "\"a\ufffdb\"" {
		t.Errorf("invalid UTF-8 is written as %s", quoted)
	}
	if Valid("a\xff") || Valid("\xed\xa0") || !Valid("a\xed\xa0\xbdé") {
		t.Error("Valid misclassifies its input")
	}
}
