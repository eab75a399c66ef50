//! Draws median latency against throughput: a panel for each storage and size, a line for each
//! system, and a point for each number of calls in flight.

use crate::Options;
use crate::cluster::System;
use crate::samples::{Figure, Row, Samples};
use crate::tables::name;
use anyhow::{Result, ensure};
use plotters::coord::Shift;
use plotters::coord::combinators::WithKeyPoints;
use plotters::prelude::*;
use std::ops::Range;
use std::path::Path;

const PANEL: (u32, u32) = (480, 340);

/// Calls per second, and µs.
type Point = (f64, f64);

pub fn draw(options: &Options, samples: &Samples, path: &Path) -> Result<()> {
    let (rows, columns) = (options.storage.len(), options.sizes.len());
    let root = SVGBackend::new(path, (PANEL.0 * columns as u32, PANEL.1 * rows as u32)).into_drawing_area();
    root.fill(&WHITE)?;
    let place = options.at[0];
    for (at, area) in root.split_evenly((rows, columns)).iter().enumerate() {
        let (storage, size) = (options.storage[at / columns], options.sizes[at % columns]);
        let line = |system: System| {
            let points = options.in_flight.iter().filter_map(|&in_flight| {
                let row = Row { storage, size, place, in_flight };
                let (rate, p50) =
                    (samples.get(Figure::Rate(system, row))?, samples.get(Figure::P50(system, row))?);
                Some((rate.median(), p50.median()))
            });
            (system, points.collect())
        };
        let lines: Vec<(System, Vec<Point>)> = options.systems.iter().copied().map(line).collect();
        ensure!(!lines[0].1.is_empty(), "the plot needs the part `calls`");
        panel(options, area, &format!("{}, {size} B, at the {}", name(storage), name(place)), &lines)?;
    }
    Ok(root.present()?)
}

fn panel(
    options: &Options,
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    title: &str,
    lines: &[(System, Vec<Point>)],
) -> Result<()> {
    let points = || lines.iter().flat_map(|(_, points)| points);
    let (rates, latencies) = (span(points().map(|point| point.0)), span(points().map(|point| point.1)));
    let mut chart = ChartBuilder::on(area)
        .caption(title, ("sans-serif", 18))
        .margin(12)
        .x_label_area_size(40)
        .y_label_area_size(52)
        .build_cartesian_2d(axis(rates), axis(latencies))?;
    let counts: Vec<String> = options.in_flight.iter().map(usize::to_string).collect();
    chart
        .configure_mesh()
        .light_line_style(BLACK.mix(0.04))
        .label_style(("sans-serif", 14))
        .x_desc(format!("calls per second, with {} in flight", counts.join(", ")))
        .y_desc("median latency, ms")
        .x_label_formatter(&tick)
        .y_label_formatter(&|micros| format!("{}", micros / 1e3))
        .draw()?;
    for (system, points) in lines {
        let style = colour(*system).stroke_width(2);
        chart
            .draw_series(LineSeries::new(points.iter().copied(), style.filled()).point_size(3))?
            .label(system.name())
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 18, y)], style));
    }
    let mut legend = chart.configure_series_labels();
    legend.position(SeriesLabelPosition::UpperLeft).label_font(("sans-serif", 14));
    Ok(legend.background_style(WHITE.mix(0.8)).draw()?)
}

/// The values with a margin.
fn span(values: impl Iterator<Item = f64>) -> Range<f64> {
    values.fold(f64::MAX..0.0, |span, value| span.start.min(value / 1.5)..span.end.max(value * 1.5))
}

/// A logarithmic axis with labels at 1, 3, 10, 30 and so on. Those that Plotters chooses can overlap.
fn axis(range: Range<f64>) -> WithKeyPoints<LogCoord<f64>> {
    let marks = |digits: &[u8]| -> Vec<f64> {
        let decade = |power| digits.iter().map(move |&digit| f64::from(digit) * 10f64.powi(power));
        (0..9).flat_map(decade).filter(|mark| range.contains(mark)).collect()
    };
    let (labels, lines) = (marks(&[1, 3]), marks(&[2, 4, 5, 6, 7, 8, 9]));
    range.log_scale().with_key_points(labels).with_light_points(lines)
}

fn tick(value: &f64) -> String {
    match value.round() {
        value @ ..1e3 => format!("{value}"),
        value @ ..1e6 => format!("{}k", value / 1e3),
        value => format!("{}M", value / 1e6),
    }
}

/// From the palette of Okabe and Ito, which colour-blind readers can tell apart.
fn colour(system: System) -> RGBColor {
    match system {
        System::Multicast => RGBColor(0, 114, 178),
        System::Unicast => RGBColor(86, 180, 233),
        System::Keyed => RGBColor(204, 121, 167),
        System::CallMany => RGBColor(0, 0, 0),
        System::Omnipaxos => RGBColor(213, 94, 0),
        System::Openraft => RGBColor(0, 158, 115),
    }
}
