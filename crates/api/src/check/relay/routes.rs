//! Rules of `spec.routes`.

use queuebox_core::{pattern::Pattern, template::Vocabulary};

use crate::{check::Checker, checked::Route, spec::relay::RouteSpec};

/// The limits of the schema, which refuses longer lists.
const ROUTES_MAX: usize = 256;
const TOPICS_MAX: usize = 64;

pub(super) fn routes(checker: &Checker<'_>, specs: &[RouteSpec]) -> Vec<Route> {
    // Comparing each pattern with all earlier ones takes quadratic time.
    let are_few = specs.len() <= ROUTES_MAX && specs.iter().all(|spec| spec.topics.len() <= TOPICS_MAX);
    let mut routes: Vec<Route> = Vec::new();
    for (index, spec) in specs.iter().enumerate() {
        let at = format!("spec.routes[{index}]");
        let mut topics = Vec::new();
        for (place, topic) in spec.topics.iter().enumerate().filter(|(_, topic)| !topic.is_empty()) {
            let at = format!("{at}.topics[{place}]");
            match Pattern::parse(topic) {
                Ok(pattern) => {
                    if are_few {
                        warn_if_hidden(checker, &at, &pattern, &routes);
                    }
                    topics.push(pattern);
                }
                Err(error) => checker.error(&at, error.to_string()),
            }
        }
        check_drop(checker, &at, spec);
        if let Some(when) = &spec.when {
            check_condition(checker, &format!("{at}.when"), when);
        }
        let destinations = spec.destinations.clone().unwrap_or_default();
        let mut named = std::collections::HashSet::new();
        for (place, name) in destinations.iter().enumerate() {
            if !name.is_empty() && !named.insert(name) {
                checker.error(&format!("{at}.destinations[{place}]"), format!("duplicate value {name:?}"));
            }
        }
        let routing_key = spec.routing_key.as_ref().and_then(|text| {
            let template = checker.template(&format!("{at}.routingKey"), text, Vocabulary::Address)?;
            Some(match &spec.routing_key_missing_field_default {
                Some(default) => template.with_default(default),
                None => template,
            })
        });
        if spec.routing_key.is_none() && spec.routing_key_missing_field_default.is_some() {
            checker.warning(&format!("{at}.routingKeyMissingFieldDefault"), "has no effect without routingKey");
        }
        let transform = checker.transform(&format!("{at}.transform"), spec.transform.as_ref());
        routes.push(Route {
            topics,
            when: spec.when.clone(),
            destinations,
            former_names: Default::default(),
            holdings: Default::default(),
            with_endpoints: Vec::new(),
            transform,
            routing_key,
        });
    }
    routes
}

fn check_drop(checker: &Checker<'_>, at: &str, spec: &RouteSpec) {
    if spec.drop != Some(true) {
        if spec.destinations.is_none() {
            checker.error(&format!("{at}.destinations"), "required (or set drop: true)".to_owned());
        }
        return;
    }
    if spec.destinations.is_some() {
        checker.error(&format!("{at}.drop"), "set either destinations or drop: true".to_owned());
    }
    for (field, is_set) in [("transform", spec.transform.is_some()), ("routingKey", spec.routing_key.is_some())] {
        if is_set {
            checker.warning(&format!("{at}.{field}"), "has no effect with drop: true");
        }
    }
}

fn check_condition(checker: &Checker<'_>, at: &str, when: &str) {
    checker.expression(at, when, crate::check::variables::OF_CONDITION);
    let code: String = when.split_whitespace().collect();
    if code.contains("$now(") || code.contains("$millis(") {
        let hint = "to keep old messages from being sent, set maxAge of the Destination";
        checker.warning(at, format!("reads the clock, but is tested only once, when a message is first due; {hint}"));
    }
}

/// An earlier route takes all that this pattern would.
fn warn_if_hidden(checker: &Checker<'_>, at: &str, pattern: &Pattern, earlier: &[Route]) {
    let hiding =
        earlier.iter().enumerate().filter(|(_, route)| route.when.is_none()).find_map(|(index, route)| {
            route.topics.iter().find(|other| other.hides(pattern)).map(|other| (index, other))
        });
    if let Some((index, other)) = hiding {
        checker.warning(at, format!("never matches: spec.routes[{index}] matches {:?} first", other.as_str()));
    }
}
