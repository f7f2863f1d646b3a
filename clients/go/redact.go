package queuebox

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file removes secrets from text before it is logged or stored. The rules are those of the server
// (crates/core/src/redact.rs); clients/redaction-corpus.json fixes the result case by case. Each search is bounded or consumes
// what it reads, so that time stays linear.

const (
	maxLength = 2000
	marker    = "...[truncated]"
	redacted  = "[REDACTED]"
	// How far the end of user information is looked for.
	maxRun = 200

	schemes = `(?i:basic|bearer|digest|negotiate|token)`
	// The following are contents of character classes.
	urlEnds = `\s\v"'<>`
	// End a value after a colon.
	valueEnds = `,;}\]&\n\r"'`
	// End a value after an equals sign.
	wordEnds = valueEnds + `\s\v`
	hostEnds = urlEnds + `/?#,;:)\]}`
)

var (
	// A secret name (1) with its closing quote and bracket (2) and its separator (3), or what may follow the scheme of a URL.
	nameOrURL = regexp.MustCompile(`(?i)(authorization|cookie|token|secret|pass(?:word|wd|phrase)|pwd|credentials?|` +
		`(?:api|private|access|account|functions|sas|secret|subscription)[-_.]?key|(?:access|amz)[-_.]?signature|sig(?:nature)?)` +
		`((?:\\*["'])?\]?)[ \t]*([=:][=:>]*[ \t]*)|[=:]/+`)
	// These names are secret only directly before "=", since errors also say "invalid signature: too old".
	onlyBeforeEquals = regexp.MustCompile(`^(?i:sig|signature)$`)

	secretParameter = regexp.MustCompile(`^[?&](?i:password|pwd|secret|token)$`)
	openingQuote    = regexp.MustCompile(`^\\{0,7}["']`)
	restOfLine      = regexp.MustCompile(`^[^\n\r]*`)
	afterColon      = regexp.MustCompile(`^(?:(?i:digest)[ \t][^\n\r]*|[^` + valueEnds + `]*)`)
	// A scheme takes its credential along.
	afterEquals = regexp.MustCompile(`^(?:(?i:digest)[ \t][^\n\r]*|(?:` + schemes + `[ \t]+)?[^` + wordEnds + `]*)`)

	// One letter is a drive.
	urlScheme   = regexp.MustCompile(`(?:[A-Za-z][A-Za-z0-9+.-]+|[0-9+.-][A-Za-z])$`)
	restOfURL   = regexp.MustCompile(`^[^` + urlEnds + `]*`)
	hostOrUser  = regexp.MustCompile(`^[^` + urlEnds + `/?#:@,;]*`)
	port        = regexp.MustCompile(`^:\d{1,5}(?:$|[` + hostEnds + `.&])`)
	leavesURL   = regexp.MustCompile(`\?.*=|[` + urlEnds + `)]`)
	hostAndPort = regexp.MustCompile(`^(?:\[[\w.\[:-]*(?:\]|$)|[\w.-][\w.\[-]*)?(?::\d*)?`)
	afterHost   = regexp.MustCompile(`^(?:$|[` + hostEnds + `])`)

	// A scheme as a whole word (1), and the word behind it (2).
	schemeAndWord = regexp.MustCompile(`(?:^|[^\w[:^ascii:]])(` + schemes + `)[ \t]+([^` + wordEnds + `]+)`)
)

// describe is the error with its causes, redacted.
func describe(err error) string { return redact(err.Error()) }

// redact returns the text without what looks like a secret, and with at most 2,000 characters.
func redact(text string) string {
	text = withoutCredentials(withoutNamedSecrets(text))
	// A database may refuse to store control characters and invalid UTF-8.
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r) {
			return utf8.RuneError
		}
		return r
	}, text)
	if utf8.RuneCountInString(text) <= maxLength {
		return text
	}
	return string([]rune(text)[:maxLength-len(marker)]) + marker
}

// skip returns the position behind what an anchored pattern matches at from.
func skip(text string, from int, pattern *regexp.Regexp) int {
	return from + len(pattern.FindString(text[from:]))
}

// find returns the start and end of the next match and of its groups, or nil.
func find(text string, from int, pattern *regexp.Regexp) []int {
	match := pattern.FindStringSubmatchIndex(text[from:])
	for i := range match {
		if match[i] >= 0 {
			match[i] += from
		}
	}
	return match
}

// output copies a text from left to right while parts of it are replaced.
type output struct {
	text string
	out  strings.Builder
	// Up to here the text is copied or replaced.
	done int
}

func (o *output) replace(from, to int, by string) {
	o.out.WriteString(o.text[o.done:from])
	o.out.WriteString(by)
	o.done = to
}

func (o *output) finish() string {
	o.out.WriteString(o.text[o.done:])
	return o.out.String()
}

// withoutNamedSecrets replaces values behind secret names, and user information and secret parameters in URLs.
func withoutNamedSecrets(text string) string {
	output := output{text: text}
	urlEnd, next := 0, 0
	for {
		match := find(text, next, nameOrURL)
		if match == nil {
			return output.finish()
		}
		start, nameEnd, separator, behind := match[0], match[5], match[6], match[1]
		next = behind
		if separator >= 0 && text[match[3]] != '=' && onlyBeforeEquals.MatchString(text[start:match[3]]) {
			// The word may be the scheme of a URL.
			next = match[3]
		} else if separator >= 0 {
			if next = valueEnd(text, separator, behind); next == behind {
				continue
			}
			if separator < urlEnd && secretParameter.MatchString(text[start-1:nameEnd]) {
				output.replace(separator, next, "=***")
			} else {
				output.replace(nameEnd, next, "="+redacted)
			}
		} else if endsWithURLScheme(text[:start]) {
			if behind >= urlEnd {
				urlEnd = skip(text, behind, restOfURL)
			}
			var isUserInfo bool
			if next, isUserInfo = readAuthority(text, behind); isUserInfo {
				output.replace(behind, next, "***")
			}
		}
	}
}

// valueEnd returns where the value at start ends.
func valueEnd(text string, separator, start int) int {
	switch inside := skip(text, start, openingQuote); {
	case inside > start:
		return closingQuote(text, inside-1, inside-1-start)
	case strings.HasPrefix(text[start:], "["):
		return closingBracket(text, start, ']')
	case strings.HasPrefix(text[start:], "{"):
		return closingBracket(text, start, '}')
	case text[separator] == ':':
		return skip(text, start, afterColon)
	}
	return skip(text, start, afterEquals)
}

// closingQuote returns the position behind the quote that closes the one at open, else the end of the line. A quote inside has more
// backslashes than the opening one.
func closingQuote(text string, open, escapes int) int {
	backslashes := 0
	for at := open + 1; at < len(text); at++ {
		if text[at] == '\\' {
			backslashes++
			continue
		}
		if text[at] == text[open] && (escapes == 0 && backslashes%2 == 0 || escapes > 0 && backslashes <= escapes) {
			return at + 1
		}
		backslashes = 0
	}
	return skip(text, open, restOfLine)
}

// closingBracket returns the position behind the bracket that closes the one at open, else the end of the line.
func closingBracket(text string, open int, closing byte) int {
	depth := 0
	for at := open; at < len(text); at++ {
		switch text[at] {
		case '\n', '\r':
			return at
		case text[open]:
			depth++
		case closing:
			if depth--; depth == 0 {
				return at + 1
			}
		}
	}
	return len(text)
}

func endsWithURLScheme(text string) bool { return urlScheme.MatchString(text[max(0, len(text)-32):]) }

// readAuthority returns the end of the user information at start, or where to go on reading when there is none.
func readAuthority(text string, start int) (next int, isUserInfo bool) {
	last := skip(text, start, hostOrUser)
	if port.MatchString(text[last:]) {
		return last + 1, false
	}
	if strings.HasPrefix(text[last:], ":") && !strings.HasPrefix(text[last:], "://") {
		last = nextAt(text, last+1)
	}
	if last < 0 || !strings.HasPrefix(text[last:], "@") {
		return start, false
	}
	for {
		next := nextAt(text, last+1)
		if next < 0 || !continuesUserInfo(text[last+1:next]) {
			return last, true
		}
		last = next
	}
}

// nextAt returns the next '@', or -1 if it is far away or behind another URL.
func nextAt(text string, from int) int {
	for at := from; at < min(len(text), from+maxRun); at++ {
		if text[at] == '@' {
			return at
		}
		if strings.HasPrefix(text[at:], "://") && endsWithURLScheme(text[:at]) {
			return -1
		}
	}
	return -1
}

// continuesUserInfo says whether a password may contain what stands between two '@'. Else the second one is in a path, a query or
// the text behind.
func continuesUserInfo(between string) bool {
	readsLikeHost := afterHost.MatchString(between[skip(between, 0, hostAndPort):])
	return !strings.HasSuffix(between, "/") && (!readsLikeHost || !leavesURL.MatchString(between))
}

// withoutCredentials replaces what follows "Basic", "Bearer" and the like, if it looks like a credential.
func withoutCredentials(text string) string {
	output := output{text: text}
	for next := 0; ; {
		match := find(text, next, schemeAndWord)
		if match == nil {
			return output.finish()
		}
		scheme, start, end := text[match[2]:match[3]], match[4], match[5]
		credential := text[start:end]
		next = start
		if !strings.ContainsAny(credential, "0123456789=") && utf8.RuneCountInString(credential) < 16 {
			continue
		}
		if strings.EqualFold(scheme, "digest") && strings.Contains(credential, "=") {
			end = skip(text, start, restOfLine)
		}
		output.replace(start, end, redacted)
		next = end
	}
}
