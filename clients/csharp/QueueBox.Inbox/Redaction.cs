using System.Text;
using System.Text.RegularExpressions;

namespace QueueBox.Inbox;

/// <summary>
/// Removes secrets from text before it is logged or stored. The rules are those of the server, and clients/redaction-corpus.json
/// fixes the result case by case. Each search is bounded or consumes what it reads, so that time stays linear.
/// </summary>
internal static partial class Redaction
{
    private const int MaxLength = 2000;
    private const string Marker = "...[truncated]";
    private const string Redacted = "[REDACTED]";

    // Contents of character classes: what ends a URL, a host, a value after a colon, and a value after an equals sign.
    private const string UrlEnd = @"\x20\t-\r""'<>";
    private const string HostEnd = UrlEnd + @"/?\#,;:)\]}";
    private const string ValueEnd = @",;}\]&\n\r""'";
    private const string WordEnd = ValueEnd + @"\x20\t\v\f";

    private const string Blank = @"[\x20\t]";
    private const string Scheme = "(basic|bearer|digest|negotiate|token)";
    private const string Port = $@"[0-9]{{1,5}} (\z|[{HostEnd}.&])";

    /// <summary>Matches behind the scheme of a URL. One letter is a drive.</summary>
    private const string AfterUrlScheme = "(?<=[a-z0-9+.-]{2}) (?<=[a-z][a-z0-9+.-]{0,31})";

    /// <summary>Reads up to the next at sign, unless that is far away or behind another URL.</summary>
    private const string UpToAt = $"(?> ((?! (?=://) {AfterUrlScheme}) [^@]){{0,199}} ) (?=@)";

    private const string SecretName = """
        (   authorization|cookie|token|secret|pass(word|wd|phrase)|pwd|credentials?
          | (api|private|access|account|functions|sas|secret|subscription)[-_.]?key
            # Other signatures count only directly before an equals sign, since errors also say "invalid signature: too old".
          | (access|amz)[-_.]?signature | sig(nature)?(?==)
        )
        """;

    private const string NamedSecret = $$"""
        (?<name> {{SecretName}} (\\*["'])? \]? )
        (?<blanks> {{Blank}}* ) (?> (=|(?<colon>:)) [=:>]* {{Blank}}* )
        (   (?<quote>["']) (?> (\\. | (?!\k<quote>) [^\\])* ) \k<quote>
            # In an escaped string, a quote inside has more backslashes than the opening one.
          | (?<escapes>\\{1,7}) (?<quote>["']) .*? \k<quote> (?<! \k<escapes> \\. )
            # A quote that is never closed, and the many parts of a digest.
          | (\\{0,7} ["'] | digest {{Blank}}) [^\n\r]*
          | \[ ([^\[\]\n\r] | (?<depth>\[) | (?<-depth>\]))* \]?
          | \{ ([^{}\n\r] | (?<depth>\{) | (?<-depth>\}))* \}?
            # A scheme takes its credential along.
          | (?(colon) [^{{ValueEnd}}]+ | ({{Scheme}} {{Blank}}+ [^{{WordEnd}}]* | [^{{WordEnd}}]+) )
        )
        """;

    /// <summary>What shows that the next at sign is no part of a password: a host, and then a query or the end of the URL.</summary>
    private const string HostAndMore = $"""
        (?= [^@?]* \? [^@]* = | [^@]* [{UrlEnd})] )
        (?> (\[ [a-z0-9_.\[:-]* \] | [a-z0-9_.-] [a-z0-9_.\[-]*)? (:[0-9]*)? ) [{HostEnd}]
        """;

    private const string UrlAuthority = $"""
        (?=[=:]/) {AfterUrlScheme} (?<slashes> ./+ )
        (   (?> [^{UrlEnd}/?\#:@,;]* )
            ( :(?={Port}) | (?<user> (:(?!//) {UpToAt})? (?=@) (@ (?={UpToAt}) (?!{HostAndMore}) {UpToAt} (?<!/))* ) )
        )?
        """;

    private const RegexOptions Syntax = RegexOptions.IgnoreCase | RegexOptions.CultureInvariant | RegexOptions.IgnorePatternWhitespace
        | RegexOptions.ExplicitCapture | RegexOptions.Singleline;

    /// <summary>The text without what looks like a secret, and with at most 2,000 characters.</summary>
    public static string Redact(string text)
    {
        // One character per byte, so that every limit counts what the server counts.
        var bytes = Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(text));
        var redacted = Encoding.UTF8.GetString(Encoding.Latin1.GetBytes(Credential().Replace(WithoutNamedSecrets(bytes), "${scheme}" + Redacted)));
        // A database may refuse to store control characters.
        var characters = Control().Replace(redacted, "\ufffd").EnumerateRunes().Take(MaxLength + 1).ToList();
        return characters.Count <= MaxLength
            ? string.Concat(characters)
            : string.Concat(characters.Take(MaxLength - Marker.Length)) + Marker;
    }

    /// <summary>Type and message of an exception and of its causes, redacted.</summary>
    public static string Describe(Exception error) =>
        Redact(string.Join("; caused by: ", Causes(error).Take(5).Select(cause => $"{cause.GetType().Name}: {cause.Message}")));

    /// <summary>An exception and its inner ones.</summary>
    public static IEnumerable<Exception> Causes(Exception? error)
    {
        for (var cause = error; cause is not null; cause = cause.InnerException)
        {
            yield return cause;
        }
    }

    /// <summary>Replaces values behind secret names, and user information and secret parameters in URLs.</summary>
    private static string WithoutNamedSecrets(string text)
    {
        var urlEnd = 0;
        return SecretOrUrl().Replace(text, match =>
        {
            if (match.Groups["name"] is { Success: true } name)
            {
                var blanks = match.Groups["blanks"];
                var isParameter = blanks.Index + blanks.Length < urlEnd && SecretParameter().IsMatch(text[name.Index - 1] + name.Value);
                return isParameter ? $"{name}{blanks}=***" : $"{name}={Redacted}";
            }
            urlEnd = match.Index < urlEnd ? urlEnd : EndOfUrl().Match(text, match.Index).Index;
            return match.Groups["user"].Success ? $"{match.Groups["slashes"]}***" : match.Value;
        });
    }

    [GeneratedRegex($"{NamedSecret} | {UrlAuthority}", Syntax)]
    private static partial Regex SecretOrUrl();

    [GeneratedRegex(@"^[?&] (password|pwd|secret|token) \z", Syntax)]
    private static partial Regex SecretParameter();

    [GeneratedRegex($@"[{UrlEnd}] | \z", Syntax)]
    private static partial Regex EndOfUrl();

    /// <summary>What follows Basic, Bearer and the like, if it has a digit, an equals sign, or 16 characters of UTF-8.</summary>
    [GeneratedRegex($$"""
        (?<![a-z0-9_\x80-\xff])
        (   (?<scheme> digest {{Blank}}+ ) (?= [^{{WordEnd}}]* = ) [^\n\r]*
          | (?<scheme> {{Scheme}} {{Blank}}+ ) (?= [^{{WordEnd}}]* [0-9=] | (?> [^{{WordEnd}}] [\x80-\xbf]* ){16} ) [^{{WordEnd}}]+
        )
        """, Syntax)]
    private static partial Regex Credential();

    [GeneratedRegex(@"[\x00-\x08\v\f\x0e-\x1f\x7f-\x9f]")]
    private static partial Regex Control();
}
