package text

import "regexp"

var secret = regexp.MustCompile(`(px[kt]1)\.[\w.-]*`)

// WithoutSecrets redacts tokens and keys in an error message, leaving only their prefix.
func WithoutSecrets(s string) string {
	return secret.ReplaceAllString(s, "$1.…")
}
