//! Reads how much this process works, and how much the CPU limit of its container or systemd unit holds it back.

use std::{path::Path, time::Duration};

use queuebox_engine::outbox::dispatcher::ProcessorTime;
use tokio::runtime::Handle;

/// The kernel hands out processor time again after this period, which Kubernetes and systemd leave at its default.
const PERIOD: Duration = Duration::from_millis(100);

pub fn processor_time() -> ProcessorTime {
    let metrics = Handle::current().metrics();
    let worked = (0..metrics.num_workers()).map(|thread| metrics.worker_total_busy_duration(thread)).sum();
    ProcessorTime { worked, at_limit: time_at_limit() }
}

/// The total length of the periods in which the cgroup has used up its limit. It is zero without cgroups.
fn time_at_limit() -> Duration {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    PERIOD * throttled_periods(&groups, Path::new("/sys/fs/cgroup"))
}

/// `groups` contains lines such as `0::/system.slice/queuebox.service`, or `3:cpu,cpuacct:/docker/1f3a` with cgroup v1.
/// The limit that is reached may also be that of a parent, such as the pod.
fn throttled_periods(groups: &str, root: &Path) -> u32 {
    let of_group = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let mount = match controllers {
            "" => root.to_owned(),
            _ if controllers.split(',').any(|name| name == "cpu") => root.join("cpu"),
            _ => return None,
        };
        let parents = Path::new(path.trim_start_matches('/')).ancestors();
        parents.filter_map(|group| read_throttled_periods(&mount.join(group))).max()
    };
    groups.lines().filter_map(of_group).max().unwrap_or(0)
}

fn read_throttled_periods(group: &Path) -> Option<u32> {
    let statistics = std::fs::read_to_string(group.join("cpu.stat")).ok()?;
    statistics.lines().find_map(|line| line.strip_prefix("nr_throttled ")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttling_is_found_in_both_versions_of_cgroups() {
        let root = tempfile::tempdir().unwrap();
        for (group, periods) in [("pod", 7), ("pod/container", 0), ("cpu", 3)] {
            let group = root.path().join(group);
            std::fs::create_dir_all(&group).unwrap();
            std::fs::write(group.join("cpu.stat"), format!("nr_periods 90\nnr_throttled {periods}\n")).unwrap();
        }
        assert_eq!(throttled_periods("0::/pod/container\n", root.path()), 7);
        assert_eq!(throttled_periods("3:cpu,cpuacct:/docker/1f3a\n0::/\n", root.path()), 3);
        assert_eq!(throttled_periods("2:cpuset:/pod\n", root.path()), 0);
    }
}
