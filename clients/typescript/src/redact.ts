// Removes secrets from text before it is logged or stored. The rules are those of the server (crates/core/src/redact.rs);
// clients/redaction-corpus.json fixes the result case by case. Each search is bounded or consumes what it reads, so that
// time stays linear.
import { inspect } from "node:util";

const MAX_LENGTH = 2000;
const MARKER = "...[truncated]";
const REDACTED = "[REDACTED]";
/** How far the end of user information is looked for. */
const MAX_RUN = 200;

const joined = (flags: string, ...parts: RegExp[]): RegExp => new RegExp(parts.map(({ source }) => source).join(""), flags);

const KEY = /(?:api|private|access|account|functions|sas|secret|subscription)[-_.]?key/;
/** Other signatures count only directly before `=`, since errors also say `invalid signature: too old`. */
const SIGNATURE = /(?:access|amz)[-_.]?signature|sig(?:nature)?(?==)/;
const WORDS = /authorization|cookie|token|secret|password|pwd|passwd|credentials?|passphrase/;
const SECRET_NAME = new RegExp(`(?:${KEY.source}|${SIGNATURE.source}|${WORDS.source})`);
/** Looks back at a URL's scheme and the character after it. One letter is a drive. */
const AFTER_URL_SCHEME = /(?<=[a-z\d+.-]{2}.)(?<=[a-z][\d+.-]{0,31}.)/;
/** A secret name with its closing quote or bracket and its separator, such as `=>`, or else the start of a URL. */
const NAME_OR_URL = joined("gi", SECRET_NAME, /(?:\\*["'])?\]?(?<gap>[ \t]*(?<separator>[=:])[=:>]*[ \t]*)|[=:]/, AFTER_URL_SCHEME, /\/+/);
const SECRET_PARAMETER = /(?<=[?&])(?:password|pwd|secret|token)[ \t]*(?=[=:])/iy;
const AT_OR_URL = joined("gi", /@|:/, AFTER_URL_SCHEME, /\/\//);
const SCHEME = /(?<![\w\x80-\xff])(basic|bearer|digest|negotiate|token)[ \t]+/gi;
const PORT = /:\d{1,5}(?:$|[ \t-\r"'<>/?#,;:.)\]}&])/y;
const HOST = /^(?:\[[\w.:[-]*(?:\]|$)|(?!\[)[\w.[-]*)(?::\d*(?::|$)|$|(?::\d*)?[ \t-\r"'<>/?#,;)\]}])/;
const LINE = /[^\n\r]*/y;
const WORD = /[^,;}\]& \t-\r"']*/y;
/** A scheme takes its credential along. */
const VALUE_AFTER_EQUALS = joined("iy", /(?:(?:basic|bearer|negotiate|token)[ \t]+)?/, WORD);
const VALUE_AFTER_COLON = /[^,;}\]&\n\r"']*/y;

/** The text without what looks like a secret, and with at most 2,000 characters. */
export function redact(text: string): string {
  // One character per byte, so that every limit counts what the server counts.
  const bytes = Buffer.from(text, "utf8").toString("latin1");
  const redacted = Buffer.from(withoutCredentials(withoutNamedSecrets(bytes)), "latin1").toString("utf8");
  // A database may refuse to store control characters.
  const characters = Array.from(redacted.replace(/[\0-\x08\v\f\x0e-\x1f\x7f-\x9f]/g, "\ufffd"));
  if (characters.length <= MAX_LENGTH) return characters.join("");
  return characters.slice(0, MAX_LENGTH - MARKER.length).join("") + MARKER;
}

/** Type and message of an error and of its causes, redacted. */
export function describeError(error: unknown): string {
  const parts: string[] = [];
  while (error != null && parts.length < 5) {
    if (error instanceof Error) {
      const { code, errors } = error as { code?: unknown; errors?: unknown[] };
      // A connection that fails for each address of a host has no message of its own.
      parts.push(`${error.name}: ${error.message || String(code ?? "")}`);
      error = error.cause ?? errors?.[0];
    } else {
      parts.push(typeof error === "string" ? error : inspect(error));
      break;
    }
  }
  return redact(parts.join("; caused by: ") || "unknown error");
}

function find(text: string, pattern: RegExp, from: number): RegExpExecArray | null {
  pattern.lastIndex = from;
  return pattern.exec(text);
}

/** The end of the next match, or `from` if there is none. */
function skip(text: string, pattern: RegExp, from: number): number {
  return find(text, pattern, from) ? pattern.lastIndex : from;
}

/** Replaces values behind secret names, and user information and secret parameters in URLs. */
function withoutNamedSecrets(text: string): string {
  let output = "";
  let copied = 0;
  let urlEnd = 0;
  for (let end = 0, found = find(text, NAME_OR_URL, 0); found; found = find(text, NAME_OR_URL, end)) {
    const start = found.index + found[0].length;
    const { gap = "", separator } = found.groups ?? {};
    if (separator) {
      end = valueEnd(text, start, separator);
      if (end === start) continue;
      const isParameter = start - gap.trimStart().length < urlEnd && find(text, SECRET_PARAMETER, found.index);
      output += `${text.slice(copied, start - gap.length)}=${isParameter ? "***" : REDACTED}`;
    } else {
      if (start >= urlEnd) urlEnd = skip(text, /[^ \t-\r"'<>]*/y, start);
      const hostEnd = skip(text, /[^ \t-\r"'<>/?#:@,;]*/y, start);
      const hasPort = find(text, PORT, hostEnd);
      end = hasPort ? hostEnd : (userInfoEnd(text, hostEnd) ?? start);
      if (text[end] !== "@") continue;
      output += `${text.slice(copied, start)}***`;
    }
    copied = end;
  }
  return output + text.slice(copied);
}

function valueEnd(text: string, start: number, separator: string): number {
  const [opening, escapes, quote] = find(text, /(\\{0,7})(["'])/y, start) ?? [];
  if (opening) {
    // A quote inside has more backslashes than the opening one.
    const before = escapes ? `\\\\{0,${escapes.length}}` : "(?:\\\\\\\\)*";
    const closing = find(text, new RegExp(`${quote}(?<=[^\\\\]${before}.)`, "g"), start + opening.length);
    return closing ? closing.index + 1 : skip(text, LINE, start);
  }
  if (text[start] === "[" || text[start] === "{") return closingBracket(text, start);
  if (find(text, /digest[ \t]/iy, start)) return skip(text, LINE, start);
  return skip(text, separator === ":" ? VALUE_AFTER_COLON : VALUE_AFTER_EQUALS, start);
}

/** Behind the bracket that closes the one at `open`, else the end of the line. */
function closingBracket(text: string, open: number): number {
  const closing = text[open] === "[" ? "]" : "}";
  let at = open + 1;
  for (let depth = 1; depth > 0 && at < text.length && text[at] !== "\n" && text[at] !== "\r"; at++) {
    if (text[at] === text[open]) depth++;
    else if (text[at] === closing) depth--;
  }
  return at;
}

/** The last `@` of the user information, if what ends at `nameEnd` is the name of a user. */
function userInfoEnd(text: string, nameEnd: number): number | undefined {
  let last = text[nameEnd] === "@" ? nameEnd : undefined;
  if (find(text, /:(?!\/\/)/y, nameEnd)) last = nextAt(text, nameEnd + 1);
  while (last !== undefined) {
    const next = nextAt(text, last + 1);
    if (next === undefined || !continuesUserInfo(text.slice(last + 1, next))) break;
    last = next;
  }
  return last;
}

/** The next `@`, unless it is far away or behind another URL. */
function nextAt(text: string, from: number): number | undefined {
  const found = find(text.slice(from, from + MAX_RUN), AT_OR_URL, 0);
  return found?.[0] === "@" ? from + found.index : undefined;
}

/** Whether a password may contain what stands between two `@`; else the second one is in a path, a query or the text behind. */
function continuesUserInfo(between: string): boolean {
  return !between.endsWith("/") && !(/\?.*=|[ \t-\r"'<>)]/s.test(between) && HOST.test(between));
}

/** Replaces what follows `Basic`, `Bearer` and the like, if it looks like a credential. */
function withoutCredentials(text: string): string {
  let output = "";
  let copied = 0;
  for (const { 0: scheme, index } of text.matchAll(SCHEME)) {
    if (index < copied) continue;
    const start = index + scheme.length;
    const credential = text.slice(start, skip(text, WORD, start));
    // Continuation bytes of UTF-8 are no characters.
    if (!/[\d=]/.test(credential) && credential.replace(/[\x80-\xbf]/g, "").length < 16) continue;
    output += text.slice(copied, start) + REDACTED;
    copied = skip(text, /^digest/i.test(scheme) && credential.includes("=") ? LINE : WORD, start);
  }
  return output + text.slice(copied);
}
