package queuebox

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// runningWorker is a call of Run. Each message goes to one worker, so a second handler of a source would swallow messages of the first.
type runningWorker struct {
	pool           any
	schema, source string
	code           string
}

var runningWorkers struct {
	sync.Mutex
	all []runningWorker
}

// withoutRival calls run, unless a worker with another handler takes the same messages through the same pool. It then panics, as a
// second pattern of http.ServeMux does: few programs look at the error of Run, and the first handler would go on alone.
func (w *InboxWorker) withoutRival(handler any, run func()) {
	own := runningWorker{w.db.origin(), w.options.Schema, w.options.Source, codeOf(handler)}
	if !own.enter() {
		panic("queuebox: source " + own.source + " has two handlers, and each message would reach only one: run one that looks at EventType")
	}
	defer own.leave()
	run()
}

func (r runningWorker) enter() bool {
	runningWorkers.Lock()
	defer runningWorkers.Unlock()
	for _, other := range runningWorkers.all {
		if other.pool == r.pool && other.schema == r.schema && other.source == r.source && other.code != r.code {
			return false
		}
	}
	runningWorkers.all = append(runningWorkers.all, r)
	return true
}

func (r runningWorker) leave() {
	runningWorkers.Lock()
	defer runningWorkers.Unlock()
	at := slices.Index(runningWorkers.all, r)
	runningWorkers.all = slices.Delete(runningWorkers.all, at, at+1)
}

// codeOf returns what all closures of one function share. Their addresses and names differ where the compiler has inlined their maker.
func codeOf(handler any) string {
	function := runtime.FuncForPC(reflect.ValueOf(handler).Pointer())
	// A method value has no line of its own.
	if function == nil || strings.HasSuffix(function.Name(), "-fm") {
		return function.Name()
	}
	return fmt.Sprint(function.FileLine(function.Entry()))
}

func (d sqlDatabase) origin() any { return d.db }

func (d pgxDatabase[Tx, Tag, Rows]) origin() any {
	// An application's wrapper around its pool may be a value that cannot be compared.
	if !reflect.ValueOf(d.pool).Comparable() {
		return new(int)
	}
	return d.pool
}
