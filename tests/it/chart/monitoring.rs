//! Alerts and dashboard speak of metrics that exist, with labels that they have.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{documents, objects, of_kind, read};

/// Labels of each metric of docs/reference/metrics.md, histograms under their series.
fn metrics() -> BTreeMap<String, BTreeSet<String>> {
    let mut metrics = BTreeMap::new();
    for line in read("docs/reference/metrics.md").lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, name, kind, labels, ..] = cells.as_slice() else { continue };
        let Some(name) = name.strip_prefix('`').and_then(|name| name.strip_suffix('`')) else { continue };
        let labels: BTreeSet<String> =
            labels.split(',').map(|label| label.trim().trim_matches('`').to_owned()).collect();
        let series: &[&str] = if *kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
        for suffix in series {
            metrics.insert(format!("{name}{suffix}"), labels.clone());
        }
    }
    metrics
}

/// Words of an expression.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// Labels that an expression groups by or selects, but for those that a scrape adds.
fn labels(expression: &str) -> BTreeSet<&str> {
    let grouped = expression.split("by (").skip(1).filter_map(|rest| rest.split(')').next()).flat_map(words);
    let selected = expression
        .split('{')
        .skip(1)
        .filter_map(|rest| rest.split('}').next())
        .flat_map(|inside| inside.split(',').filter_map(|matcher| matcher.split(['=', '!']).next()).map(str::trim));
    grouped.chain(selected).filter(|label| !["namespace", "relay", "le"].contains(label)).collect()
}

fn check(expression: &str) {
    let known = metrics();
    let used: Vec<&str> = words(expression).filter(|word| word.starts_with("queuebox_")).collect();
    assert!(!used.is_empty(), "{expression}");
    for name in &used {
        assert!(known.contains_key(*name), "{name} is no metric of docs/reference/metrics.md: {expression}");
    }
    for label in labels(expression) {
        assert!(used.iter().any(|name| known[*name].contains(label)), "no metric has the label {label}: {expression}");
    }
}

fn alerts() -> Vec<Value> {
    let file = documents(&read("deploy/monitoring/alerts.yaml")).remove(0);
    let groups = file["groups"].as_array().unwrap();
    groups.iter().flat_map(|group| group["rules"].as_array().unwrap().clone()).collect()
}

#[test]
fn alerts_name_real_metrics() {
    assert!(alerts().len() > 10);
    for alert in alerts() {
        alert["expr"].as_str().unwrap().split(" unless max ").for_each(check);
        assert!(alert["annotations"]["summary"].is_string() && alert["labels"]["severity"].is_string(), "{alert:#}");
    }
}

#[test]
fn every_alert_has_a_runbook() {
    let page = read("docs/reference/alerts.md");
    for alert in alerts() {
        let name = alert["alert"].as_str().unwrap();
        assert!(page.contains(&format!("\n### {name}\n")), "docs/reference/alerts.md has no section {name}");
        let url = alert["annotations"]["runbook_url"].as_str().unwrap_or_default();
        assert!(url.ends_with(&format!("/docs/reference/alerts.md#{}", name.to_lowercase())), "{name}: {url}");
    }
}

#[test]
fn runbooks_are_where_the_value_says() {
    let links = |url: &str| -> Vec<(String, Value)> {
        let url = format!("--set=metrics.prometheusRule.runbookUrl={url}");
        let rendered = objects(&["--set=metrics.prometheusRule.enabled=true", &url]);
        let groups = of_kind(&rendered, "PrometheusRule")[0]["spec"]["groups"].as_array().unwrap();
        let rules = groups.iter().flat_map(|group| group["rules"].as_array().unwrap());
        rules.map(|rule| (rule["alert"].as_str().unwrap().into(), rule["annotations"]["runbook_url"].clone())).collect()
    };
    let ours = links("https://wiki.example/alerts");
    assert_eq!(ours.len(), alerts().len());
    for (name, link) in ours {
        assert_eq!(link, format!("https://wiki.example/alerts#{}", name.to_lowercase()));
    }
    assert!(links("").iter().all(|(_, link)| link.is_null()));
}

/// Each query of the dashboard, after its panel.
fn dashboard_queries() -> Vec<(Value, Value)> {
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")).unwrap();
    let mut queries = Vec::new();
    for panel in dashboard["panels"].as_array().unwrap() {
        let targets = panel["targets"].as_array().into_iter().flatten();
        queries.extend(targets.map(|target| (panel.clone(), target.clone())));
    }
    assert!(queries.len() > 20);
    queries
}

#[test]
fn the_dashboard_names_real_metrics() {
    for (_, query) in dashboard_queries() {
        check(query["expr"].as_str().unwrap());
    }
}

#[test]
fn the_dashboard_shows_endpoints_and_triggers() {
    let shown: String = dashboard_queries().iter().map(|(_, query)| query["expr"].to_string()).collect();
    let mut wanted: Vec<String> = metrics().into_keys().collect();
    wanted.retain(|name| name.contains("endpoint") || name.contains("trigger"));
    assert!(wanted.len() >= 3, "{wanted:?}");
    wanted.retain(|name| !shown.contains(name));
    assert!(wanted.is_empty(), "no panel shows {wanted:?}");
}

/// Two namespaces can have Relays of one name, and two Relays can have Destinations or Sources of one name.
#[test]
fn alerts_and_dashboard_keep_equal_names_apart() {
    let queries = dashboard_queries().into_iter().map(|(_, query)| query);
    for query in queries.chain(alerts()) {
        let expression = query["expr"].as_str().unwrap();
        for group in expression.split("by (").skip(1) {
            let group: Vec<&str> = words(group.split(')').next().unwrap()).collect();
            for (label, scope) in [("relay", "namespace"), ("destination", "relay"), ("source", "relay")] {
                assert!(!group.contains(&label) || group.contains(&scope), "group by {scope} too: {expression}");
            }
            if let Some(legend) = query["legendFormat"].as_str().filter(|_| !expression.starts_with("sum(")) {
                let is_named = |label: &&str| *label == "le" || legend.contains(&format!("{{{{{label}}}}}"));
                assert!(group.iter().all(is_named), "the legend {legend} lacks one of {group:?}");
            }
        }
    }
}

#[test]
fn the_dashboard_shows_only_durations_in_seconds() {
    for (panel, query) in dashboard_queries() {
        let is_duration = query["expr"].as_str().unwrap().contains("_seconds");
        assert_eq!(panel["fieldConfig"]["defaults"]["unit"] == "s", is_duration, "{}: {query}", panel["title"]);
    }
}

#[test]
fn every_metric_of_a_fault_is_watched() {
    let watched: String = alerts().iter().map(|alert| alert["expr"].to_string()).collect();
    for name in [
        "queuebox_outbox_messages_dead",
        "queuebox_outbox_oldest_due_age_seconds",
        "queuebox_destination_up",
        "queuebox_source_up",
        "queuebox_webhooks_rejected_total",
        "queuebox_inbox_source_dead",
        "queuebox_claims_lost_total",
    ] {
        assert!(watched.contains(name), "no alert for {name}");
    }
}

/// The conditions of the operator are there when all workers are gone; the workers' own series are not.
#[test]
fn an_alert_fires_when_no_worker_is_alive() {
    let alerts = alerts();
    for (condition, status) in [("Ready", "False"), ("Delivering", "False"), ("Delivering", "Unknown")] {
        let selector = format!("type=\"{condition}\", status=\"{status}\"");
        let alert = alerts.iter().find(|alert| alert["expr"].as_str().unwrap().contains(&selector));
        assert_eq!(alert.unwrap_or_else(|| panic!("{selector}"))["labels"]["severity"], "critical");
    }
    // Otherwise Prometheus takes the operator's namespace for that of the Relay.
    let rendered = objects(&["--set=metrics.serviceMonitor.enabled=true"]);
    assert_eq!(of_kind(&rendered, "ServiceMonitor")[0]["spec"]["endpoints"][0]["honorLabels"], true);
}

#[test]
fn the_chart_ships_alerts_and_dashboard() {
    let rendered = objects(&[
        "--set=metrics.prometheusRule.enabled=true",
        "--set=metrics.prometheusRule.disabled={QueueBoxCrashes}",
        "--set=metrics.dashboard.enabled=true",
    ]);
    let rule = of_kind(&rendered, "PrometheusRule")[0];
    let shipped: Vec<Value> = rule["spec"]["groups"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|group| group["rules"].as_array().unwrap().clone())
        .collect();
    let expected: Vec<Value> = alerts().into_iter().filter(|alert| alert["alert"] != "QueueBoxCrashes").collect();
    assert_eq!(shipped, expected);
    let dashboards: Vec<&Value> =
        of_kind(&rendered, "ConfigMap").into_iter().filter(|map| map["data"]["queuebox.json"].is_string()).collect();
    let text = dashboards[0]["data"]["queuebox.json"].as_str().unwrap();
    assert_eq!(text.trim_end(), read("deploy/monitoring/dashboard.json").trim_end());
}
