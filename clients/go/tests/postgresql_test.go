package tests

import (
	"context"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	queuebox "github.com/alternayte/queuebox/clients/go"
	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"
)

func TestContract14ManyMessagesOfOneAggregateHoldNoOtherOneUp(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.exec(`INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption, scheduled_at)
		SELECT 'orders', n::text, 'a', '{}', 'pull', now() - interval '1 hour' FROM generate_series(1, 200) n`)
	d.receive("b")
	other := make(chan struct{})
	d.start(queuebox.Options{MaxConcurrency: 2}, func(_ context.Context, message queuebox.Message, _ *sql.Tx) error {
		if message.AggregateID == "b" {
			close(other)
		}
		<-other
		return nil
	})
	d.settled("processed")
}

func TestContract15ACommitWhoseResponseIsLostIsNoFailure(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("")
	watched := &watchedDriver{driver: d.DB.Driver(), address: d.address}
	watched.losesOne.Store(true)
	d.DB.Close()
	d.DB = sql.OpenDB(watched)
	t.Cleanup(func() { d.DB.Close() })
	worker, err := queuebox.NewInboxWorker(d.DB, queuebox.Options{Source: "orders"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	worker.Run(ctx, func(_ context.Context, _ queuebox.Message, tx *sql.Tx) error {
		stop()
		return write(tx, "once")
	})
	equal(t, "the response was lost", watched.losesOne.Load(), false)
	equal(t, "state", d.text("SELECT state FROM inbox WHERE attempt = 0"), "processed")
	equal(t, "effects", d.text("SELECT effect FROM effects"), "once")
}

func TestContract16AWorkerOutlivesAnOutageAndNothingIsDoneTwice(t *testing.T) {
	t.Parallel()
	d := open(t, queuebox.PostgreSQL)
	d.receive("", "", "")
	admin, err := sql.Open("pgx", "")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	name := strings.TrimPrefix(d.address, "dbname=")
	run := func(query string) {
		if _, err := admin.Exec(query); err != nil {
			t.Error(err)
		}
	}
	var handled atomic.Int32
	d.start(queuebox.Options{MaxConcurrency: 2, Lease: 3 * time.Second}, func(ctx context.Context, message queuebox.Message, tx *sql.Tx) error {
		err := write(tx, message.IdempotencyKey)
		if handled.Add(1) > 1 {
			return err
		}
		run("ALTER DATABASE " + name + " ALLOW_CONNECTIONS false")
		run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '" + name + "'")
		// Nobody renews the lease meanwhile, so the message is lost.
		<-ctx.Done()
		run("ALTER DATABASE " + name + " ALLOW_CONNECTIONS true")
		return err
	})
	d.settled("processed")
	equal(t, "effects", d.text("SELECT effect FROM effects ORDER BY effect"), "k0,k1,k2")
}

func TestContract17TheExampleOfTheREADMERunsWithThePackedModule(t *testing.T) {
	t.Parallel()
	const path, version = "github.com/alternayte/queuebox/clients/go", "v0.1.0"
	project, proxy := t.TempDir(), t.TempDir()
	put := func(folder, name, text string) {
		file := filepath.Join(folder, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	// The module as a proxy serves it.
	var packed strings.Builder
	if err := zip.CreateFromDir(&packed, module.Version{Path: path, Version: version}, ".."); err != nil {
		t.Fatal(err)
	}
	put(proxy, path+"/@v/"+version+".zip", packed.String())
	put(proxy, path+"/@v/"+version+".mod", read("../go.mod"))
	put(proxy, path+"/@v/"+version+".info", `{"Version": "`+version+`"}`)

	_, example, _ := strings.Cut(read("../README.md"), "```go\n")
	example, _, _ = strings.Cut(example, "```")
	put(project, "main.go", example)
	put(project, "go.mod", "module example\n\ngo 1.27\n\nrequire (\n"+path+" "+version+"\ngithub.com/jackc/pgx/v5 v5.14.1\n)\n")
	environment, err := exec.Command("go", "env", "GOMODCACHE", "GOPROXY").Output()
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-mod=mod", "-modcacherw", "-o", "example")
	build.Dir = project
	// Most of what it needs was downloaded for the tests.
	cache, proxies, _ := strings.Cut(strings.TrimSpace(string(environment)), "\n")
	sources := "file://" + proxy + ",file://" + cache + "/cache/download," + proxies
	build.Env = append(os.Environ(), "GOPROXY="+sources, "GOSUMDB=off", "GOMODCACHE="+t.TempDir())
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}

	d := open(t, queuebox.PostgreSQL)
	d.exec("CREATE TABLE shipments (order_id BIGINT)")
	d.exec(`INSERT INTO inbox (source, idempotency_key, payload, consumption) VALUES ('orders', 'k', '{"order": 7}', 'pull')`)
	worker := exec.Command(filepath.Join(project, "example"))
	worker.Env = append(os.Environ(), "PGDATABASE="+strings.TrimPrefix(d.address, "dbname="))
	worker.Stderr = os.Stderr
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	d.settled("processed")
	worker.Process.Signal(syscall.SIGTERM)
	if err := worker.Wait(); err != nil {
		t.Error(err)
	}
	equal(t, "shipments", d.text("SELECT order_id FROM shipments"), "7")

	_, example, _ = strings.Cut(read("../README.md"), "// main_test.go\n")
	example, _, _ = strings.Cut(example, "```")
	put(project, "main_test.go", example)
	d.exec("DROP TABLE inbox, outbox")
	test := exec.Command("go", "test", "-mod=mod", "-modcacherw", "-vet=off", "-count=2")
	test.Dir, test.Env = project, append(build.Env, "PGDATABASE="+strings.TrimPrefix(d.address, "dbname="))
	if output, err := test.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	equal(t, "shipments", d.text("SELECT order_id FROM shipments"), "7,7,7")
}
