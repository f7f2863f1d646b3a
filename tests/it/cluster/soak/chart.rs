//! Draws the samples as SVG: one panel for each measure, above one axis of time.

use super::samples::{MEASURES, Measure, Sample};

const WIDTH: f64 = 680.0;
const LEFT: f64 = 70.0;
const RIGHT: f64 = 650.0;
const PANEL_HEIGHT: f64 = 84.0;
const PLOT_HEIGHT: f64 = 52.0;
const TICKS: u32 = 4;
/// A measure whose peak is this many times its median gets a logarithmic scale, which shows both.
const SPREAD_MAX: f64 = 20.0;

pub fn draw(samples: &[Sample]) -> String {
    let end = samples.last().unwrap().at.as_secs_f64();
    let axis = PANEL_HEIGHT * MEASURES.len() as f64 + 18.0;
    let height = axis + 12.0;
    let mut svg = vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="13">"#
        ),
        format!(r##"<rect width="{WIDTH}" height="{height}" fill="#fff"/>"##),
    ];
    for (index, measure) in MEASURES.iter().enumerate() {
        svg.extend(panel(measure, samples, end, PANEL_HEIGHT * (index + 1) as f64));
    }
    for tick in 0..=TICKS {
        let share = f64::from(tick) / f64::from(TICKS);
        let (x, minute) = (LEFT + share * (RIGHT - LEFT), share * end / 60.0);
        svg.push(format!(r#"<text x="{x}" y="{axis}" text-anchor="middle">{minute:.0} min</text>"#));
    }
    svg.push("</svg>\n".to_owned());
    svg.join("\n")
}

fn panel(measure: &Measure, samples: &[Sample], end: f64, bottom: f64) -> Vec<String> {
    let mut values = Vec::from_iter(samples.iter().filter_map(measure.of));
    values.sort_by(f64::total_cmp);
    let Some(&peak) = values.last() else { return Vec::new() };
    let median = values[values.len() / 2];
    let is_logarithmic = peak > SPREAD_MAX * median;
    let scale = |value: f64| if is_logarithmic { value.ln_1p() } else { value };
    let y = |value: f64| bottom - PLOT_HEIGHT * scale(value) / scale(peak.max(1.0));

    // The line has a gap where nothing was measured.
    let mut line = String::new();
    let mut pen = 'M';
    for sample in samples {
        let Some(value) = (measure.of)(sample) else {
            pen = 'M';
            continue;
        };
        let x = LEFT + (RIGHT - LEFT) * sample.at.as_secs_f64() / end;
        line += &format!("{pen}{x:.1} {:.1}", y(value));
        pen = 'L';
    }
    let top = bottom - PLOT_HEIGHT;
    let title = format!("{}{}", measure.name, if is_logarithmic { ", logarithmic" } else { "" });
    let label = |value: f64| {
        format!(r#"<text x="{}" y="{:.1}" text-anchor="end">{value:.0}</text>"#, LEFT - 6.0, y(value) + 4.0)
    };
    vec![
        format!(r#"<text x="{LEFT}" y="{}" font-weight="bold">{title}</text>"#, top - 8.0),
        format!(r#"<text x="{RIGHT}" y="{}" text-anchor="end">median {median:.0}</text>"#, top - 8.0),
        format!(r##"<path d="M{LEFT} {top}V{bottom}H{RIGHT}" stroke="#adb5bd" fill="none"/>"##),
        label(0.0),
        label(peak),
        format!(r##"<path d="{line}" stroke="#0d6efd" fill="none"/>"##),
    ]
}
