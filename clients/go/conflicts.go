package queuebox

import "sync"

const (
	serializationFailure = "40001"
	freeConflicts        = 10
	rememberedMessages   = 1000
)

// conflicts counts each message's serialization failures after its handler. clients/sql/README.md has the rule.
type conflicts struct {
	mutex  sync.Mutex
	counts map[string]int
}

// forgive turns an error of the completion or the commit into errRestart, if it costs no attempt.
func (c *conflicts) forgive(id string, err error) error {
	if sqlState(err) != serializationFailure {
		return err
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.counts == nil || len(c.counts) >= rememberedMessages {
		c.counts = map[string]int{}
	}
	c.counts[id]++
	if c.counts[id] > freeConflicts {
		return err
	}
	return errRestart
}
