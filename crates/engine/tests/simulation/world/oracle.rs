//! Judges a finished world: nothing is lost, invented, out of order, or repeated without a cause.

use std::collections::{HashMap, HashSet};

use queuebox_core::{Uuid, message::State};

use super::{Arrival, NO_ROUTE, World, short};
use crate::database::Row;

pub fn judge(world: &World) -> Vec<String> {
    let tables = world.database.lock();
    let mut wrong = tables.breaches.clone();
    let log = world.log.lock().unwrap();
    let replayed = world.replayed.lock().unwrap();
    let mut count: HashMap<(Uuid, &str), u32> = HashMap::new();
    for arrival in &log.arrivals {
        *count.entry((arrival.id, arrival.destination)).or_default() += 1;
    }
    for row in tables.rows.values() {
        let is_parent = row.topic == "both.x" && row.destination.is_none();
        let expected = match (&row.destination, row.topic.as_str()) {
            (Some(name), _) => name.as_str(),
            (None, "b.x") => "south",
            _ => "east",
        };
        let arrived = count.get(&(row.id, expected)).copied().unwrap_or(0);
        match row.state {
            State::Sent if is_parent => {
                let children = tables.rows.values().filter(|child| child.parent_id == Some(row.id)).count();
                if children != 2 {
                    wrong.push(format!("parent {} has {children} children", short(row.id)));
                }
            }
            State::Sent if arrived == 0 => wrong.push(format!("LOST: {} is sent but never arrived", short(row.id))),
            State::Sent => {}
            State::Dead
                if world.poison_messages.lock().unwrap().contains(&row.id)
                    && row.error.as_ref().is_some_and(|error| error.starts_with("crashes:")) => {}
            State::Dead
                if row.topic == NO_ROUTE && row.error.as_ref().is_some_and(|error| error.starts_with("no_route:")) => {}
            // Only a lost outcome lets a message expire that has arrived.
            State::Dead
                if world.plan.weather.expiry
                    && expected == "south"
                    && row.error.as_ref().is_some_and(|error| error.starts_with("expired:"))
                    && (arrived == 0 || world.plan.weather.kills > 0) => {}
            State::Dead => wrong.push(format!("{} is dead: {:?}", short(row.id), row.error)),
            other => wrong.push(format!("{} is still {other:?}: {row:?}", short(row.id))),
        }
        if arrived > 1 && !world.plan.weather.allows_duplicates() && !replayed.contains(&row.id) {
            wrong.push(format!("DUPLICATE: {} arrived {arrived} times without a cause", short(row.id)));
        }
    }
    let deleted = world.deleted.lock().unwrap();
    let rows: Vec<Row> = tables.rows.values().chain(deleted.iter()).cloned().collect();
    let committed: HashSet<Uuid> = rows.iter().map(|row| row.id).collect();
    for arrival in log.arrivals.iter().filter(|arrival| !committed.contains(&arrival.id)) {
        wrong.push(format!("INVENTED: {} arrived, but no such row was committed", short(arrival.id)));
    }
    let scheduled = world.scheduled.lock().unwrap();
    let is_scheduled =
        |row: &Row| scheduled.contains(&row.id) || row.parent_id.is_some_and(|id| scheduled.contains(&id));
    let free = rows.iter().filter(|row| is_scheduled(row)).map(|row| row.sequence).collect();
    judge_order(&rows, &free, &log.arrivals, &mut wrong);
    // A worker whose lease ends by a jump of the clock goes on sending until it learns of that.
    if world.plan.weather.clock_jumps == 0 {
        let untouched = tables
            .rows
            .values()
            .filter(|row| row.state != State::Dead && !is_scheduled(row) && !replayed.contains(&row.id));
        judge_repeats(untouched, &log.arrivals, &mut wrong);
    }
    for id in replayed.iter().filter(|id| !deleted.iter().any(|row| row.id == **id)) {
        if log.arrivals.iter().filter(|arrival| arrival.id == *id).count() < 2 {
            wrong.push(format!("the replay of {} did nothing", short(*id)));
        }
    }
    wrong.extend(log.overlaps.iter().cloned());
    wrong
}

/// When a message of a key arrives at a destination, each earlier message of that key for it has arrived before. `free`: those that
/// joined their queue later.
pub fn judge_order(rows: &[Row], free: &HashSet<i64>, arrivals: &[Arrival], wrong: &mut Vec<String>) {
    let sequences: HashMap<Uuid, i64> = rows.iter().map(|row| (row.id, row.sequence)).collect();
    let mut by_key: HashMap<(String, &str), Vec<&Arrival>> = HashMap::new();
    for arrival in arrivals {
        if let Some(key) = &arrival.key {
            by_key.entry((key.clone(), arrival.destination)).or_default().push(arrival);
        }
    }
    for ((key, destination), arrivals) in by_key {
        let mut seen: HashSet<i64> = HashSet::new();
        let mut all: Vec<i64> =
            arrivals.iter().map(|arrival| sequences.get(&arrival.id).copied().unwrap_or(0)).collect();
        all.sort_unstable();
        all.dedup();
        for arrival in arrivals {
            let sequence = sequences.get(&arrival.id).copied().unwrap_or(0);
            let missing =
                all.iter().find(|earlier| **earlier < sequence && !seen.contains(*earlier) && !free.contains(*earlier));
            if let Some(earlier) = missing {
                wrong.push(format!(
                    "ORDER: {}#{sequence} of key {key} arrived at {destination} before #{earlier} ({:?})",
                    short(arrival.id),
                    arrival.at
                ));
            }
            seen.insert(sequence);
        }
    }
}

/// When a message arrives again, the later ones of its key follow it again. `rows` are in the order of the table.
pub fn judge_repeats<'a>(rows: impl Iterator<Item = &'a Row>, arrivals: &[Arrival], wrong: &mut Vec<String>) {
    let last: HashMap<Uuid, usize> = arrivals.iter().enumerate().map(|(place, arrival)| (arrival.id, place)).collect();
    let mut previous: HashMap<(&str, &str), (usize, i64)> = HashMap::new();
    for row in rows {
        let (Some(key), Some(&place)) = (row.key.as_deref(), last.get(&row.id)) else { continue };
        let (destination, sequence) = (arrivals[place].destination, row.sequence);
        if let Some((_, older)) = previous.insert((key, destination), (place, sequence)).filter(|it| it.0 > place) {
            wrong.push(format!("REWOUND: #{older} of key {key} arrived at {destination} after the last #{sequence}"));
        }
    }
}
