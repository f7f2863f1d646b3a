//! Writes the log on a thread of its own, so that a full disk or a stalled pipe stops nothing else.

use std::{
    collections::VecDeque,
    io::{self, Write},
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// While this much waits to be written, further lines are dropped.
const QUEUED_BYTES_MAX: usize = 1 << 20;
/// A caller waits this long for its line, so that a working log is complete even if the process is killed.
const WAIT_MAX: Duration = Duration::from_millis(20);
/// All callers together wait at most this long in each second.
const WAIT_PER_SECOND: Duration = Duration::from_millis(50);

#[derive(Default)]
pub struct LogQueue {
    state: Mutex<State>,
    has_lines: Condvar,
    is_written: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// Includes the line that is being written.
    bytes: usize,
    dropped: u64,
    /// The start of the current second, and how long callers have waited in it.
    waited: Option<(Instant, Duration)>,
}

impl LogQueue {
    pub fn push(&self, line: &[u8]) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        if state.bytes >= QUEUED_BYTES_MAX {
            state.dropped += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        self.has_lines.notify_one();
        state.waited.take_if(|(since, _)| now - *since >= Duration::from_secs(1));
        if state.waited.is_none_or(|(_, waited)| waited < WAIT_PER_SECOND) {
            self.is_written.wait_while_for(&mut state, |it| it.bytes > 0, WAIT_MAX);
            state.waited.get_or_insert((now, Duration::ZERO)).1 += now.elapsed();
        }
    }

    /// Writes the next line, if one comes `within` this time. Returns whether a line was written.
    pub fn write_next(&self, output: &mut impl Write, within: Duration) -> bool {
        let mut state = self.state.lock();
        self.has_lines.wait_while_for(&mut state, |it| it.lines.is_empty(), within);
        let Some(line) = state.lines.pop_front() else { return false };
        let is_written = MutexGuard::unlocked(&mut state, || output.write_all(&line).is_ok());
        state.bytes -= line.len();
        state.dropped += u64::from(!is_written);
        self.is_written.notify_all();
        is_written
    }

    pub fn wait_until_written(&self, within: Duration) {
        self.is_written.wait_while_for(&mut self.state.lock(), |it| it.bytes > 0, within);
    }

    /// The lines that found the queue full, or could not be written.
    pub fn dropped(&self) -> u64 {
        self.state.lock().dropped
    }
}

impl Write for &LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_dropped_and_counted_while_the_output_stalls_or_fails() {
        let queue = LogQueue::default();
        (0..6).for_each(|number| queue.push(&vec![number; QUEUED_BYTES_MAX / 4]));
        assert_eq!(queue.dropped(), 2);
        let mut full_disk: &mut [u8] = &mut [];
        assert!(!queue.write_next(&mut full_disk, Duration::ZERO));
        queue.push(&[9]);
        let mut output = Vec::new();
        while queue.write_next(&mut output, Duration::ZERO) {}
        output.dedup();
        assert_eq!((output, queue.dropped()), (vec![1, 2, 3, 9], 3));
    }
}
