package queuebox

import (
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The statements that all client libraries share. A module contains only its own directory, so it has a copy.
//
//go:generate sh -c "rm -rf sql && mkdir sql && cp -r ../sql/postgresql ../sql/sqlite ../sql/mysql ../sql/sqlserver sql"
//go:embed sql
var files embed.FS

// Dialect is the kind of a database.
type Dialect string

const (
	PostgreSQL Dialect = "postgresql"
	SQLite     Dialect = "sqlite"
	// MySQL is for MariaDB as well.
	MySQL     Dialect = "mysql"
	SQLServer Dialect = "sqlserver"
)

// statement has parameters as drivers of its database understand them.
type statement struct {
	text string
	// The names of the parameters, in the order of their values.
	names []string
}

var (
	comment    = regexp.MustCompile(`(?m)^--.*\n`)
	named      = regexp.MustCompile(`:[a-z_]+`)
	inbox      = regexp.MustCompile(`\binbox\b`)
	schemaName = regexp.MustCompile(`^\w[\w-]{0,127}$`)
)

// check refuses a dialect that does not exist. An empty one is PostgreSQL.
func (d Dialect) check() error {
	if !slices.Contains([]Dialect{"", PostgreSQL, SQLite, MySQL, SQLServer}, d) {
		return fmt.Errorf("queuebox: Dialect: unsupported value %q: must be PostgreSQL, SQLite, MySQL or SQLServer", d)
	}
	return nil
}

func (d Dialect) quote(name string) string {
	switch d {
	case MySQL:
		return "`" + name + "`"
	case SQLServer:
		return "[" + name + "]"
	}
	return `"` + name + `"`
}

// table returns the name of a table in SQL.
func (d Dialect) table(schema, name string) (string, error) {
	if schema == "" {
		return name, nil
	}
	if !schemaName.MatchString(schema) {
		return "", fmt.Errorf(`queuebox: Schema: invalid value %q: must be 1 to 128 letters, digits, "_" or "-"`, schema)
	}
	return d.quote(schema) + "." + name, nil
}

// readStatements returns the statements of each file. On MySQL a claim has several.
func readStatements(dialect Dialect, schema string) (map[string][]statement, error) {
	table, err := dialect.table(schema, "inbox")
	if err != nil {
		return nil, err
	}
	statements := map[string][]statement{}
	directory := "sql/" + string(dialect)
	entries, err := files.ReadDir(directory)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name := strings.TrimSuffix(entry.Name(), ".sql")
		file, err := files.ReadFile(directory + "/" + entry.Name())
		if err != nil {
			return nil, err
		}
		whole := inbox.ReplaceAllLiteralString(comment.ReplaceAllString(string(file), ""), table)
		if dialect == SQLServer {
			// Its claim is one command with variables.
			statements[name] = []statement{parse(dialect, whole)}
			continue
		}
		for text := range strings.SplitSeq(whole, ";\n") {
			statements[name] = append(statements[name], parse(dialect, text))
		}
	}
	return statements, nil
}

func parse(dialect Dialect, text string) statement {
	var names []string
	text = named.ReplaceAllStringFunc(text, func(parameter string) string {
		at := slices.Index(names, parameter[1:])
		if at < 0 || dialect == MySQL {
			at = len(names)
			names = append(names, parameter[1:])
		}
		return placeholder(dialect, at+1)
	})
	return statement{text, names}
}

func placeholder(dialect Dialect, number int) string {
	if dialect == MySQL {
		return "?"
	}
	if dialect == SQLServer {
		return "@p" + strconv.Itoa(number)
	}
	return "$" + strconv.Itoa(number)
}

type parameters map[string]any

// withLiterals writes strings and integers into a statement of MySQL, whose driver needs another round trip for parameters.
func (s statement) withLiterals(given parameters) string {
	text := s.text
	for _, name := range s.names {
		literal := fmt.Sprint(given[name])
		if _, isString := given[name].(string); isString {
			literal = fmt.Sprintf("_utf8mb4 X'%x'", literal)
		}
		text = strings.Replace(text, "?", literal, 1)
	}
	return text
}

func (s statement) arguments(given parameters) []any {
	arguments := make([]any, len(s.names))
	for i, name := range s.names {
		arguments[i] = given[name]
	}
	return arguments
}
