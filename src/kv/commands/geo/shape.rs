//! The areas that a search can cover.

use std::ops::Range;

use libm::{atan2, cos, sin};

use super::grid::{self, Bounds};
use super::point::{EARTH_RADIUS_METERS, Origin, Point, RADIANS_PER_DEGREE};

/// Testing a point against this many edges of a polygon counts as one visit.
const EDGES_PER_VISIT: usize = 8;

/// Lengths are in meters.
pub(super) enum Shape {
    Circle {
        radius: f64,
    },
    /// Its width is measured at each latitude, so it spans more degrees on the side of the pole.
    Box {
        width: f64,
        height: f64,
    },
    /// Its edges are straight on a map of longitudes and latitudes, and never cross 180°.
    Polygon(Vec<Point>),
}

impl Shape {
    /// The ranges of scores in which its members are.
    pub(super) fn scores(&self, center: Origin) -> Vec<Range<f64>> {
        let (radius, bounds) = match *self {
            Shape::Circle { radius } => (radius, bounds_around(center.point, radius, radius)),
            Shape::Box { width, height } => {
                let east = width / 2.0;
                let north = height / 2.0;
                ((east * east + north * north).sqrt(), bounds_around(center.point, east, north))
            }
            Shape::Polygon(ref vertices) => {
                let bounds @ Bounds { west, east, south, north } = bounds_of(vertices);
                let corners = [(west, south), (west, north), (east, south), (east, north)];
                let meters =
                    |(longitude, latitude)| center.meters_to(Point { longitude, latitude });
                (corners.map(meters).into_iter().fold(0.0, f64::max), bounds)
            }
        };
        grid::cover(center.point, radius, bounds)
    }

    /// The work of one call of `meters_if_inside`, apart from measuring one distance.
    pub(super) fn visits_per_point(&self) -> usize {
        match self {
            Shape::Circle { .. } => 1,
            Shape::Box { .. } => 2,
            Shape::Polygon(vertices) => 1 + vertices.len() / EDGES_PER_VISIT,
        }
    }

    /// The distance of a point from the center, if the shape contains the point.
    pub(super) fn meters_if_inside(&self, center: Origin, point: Point) -> Option<f64> {
        let is_inside = match *self {
            Shape::Circle { radius } => {
                return Some(center.meters_to(point)).filter(|meters| *meters <= radius);
            }
            Shape::Box { width, height } => {
                let on_axis = Point { longitude: center.point.longitude, ..point };
                center.meters_to_latitude(point) <= height / 2.0
                    && Origin::new(point).meters_to(on_axis) <= width / 2.0
            }
            Shape::Polygon(ref vertices) => encloses(vertices, point),
        };
        is_inside.then(|| center.meters_to(point))
    }
}

/// The bounds of a box that reaches this many meters to each side of its center.
fn bounds_around(Point { longitude, latitude }: Point, east: f64, north: f64) -> Bounds {
    let north_degrees = north / EARTH_RADIUS_METERS / RADIANS_PER_DEGREE;
    let south = latitude - north_degrees;
    let north = latitude + north_degrees;
    let poleward = if latitude < 0.0 { south } else { north };
    let east_degrees =
        east / EARTH_RADIUS_METERS / cos(poleward * RADIANS_PER_DEGREE) / RADIANS_PER_DEGREE;
    Bounds { west: longitude - east_degrees, east: longitude + east_degrees, south, north }
}

fn bounds_of(vertices: &[Point]) -> Bounds {
    let low = f64::NEG_INFINITY;
    let high = f64::INFINITY;
    let empty = Bounds { west: high, east: low, south: high, north: low };
    vertices.iter().fold(empty, |bounds, vertex| Bounds {
        west: bounds.west.min(vertex.longitude),
        east: bounds.east.max(vertex.longitude),
        south: bounds.south.min(vertex.latitude),
        north: bounds.north.max(vertex.latitude),
    })
}

/// The center of a polygon: the point of the surface above the mean of its vertices in space.
pub(super) fn centroid(vertices: &[Point]) -> Point {
    let (x, y, z) = vertices.iter().fold((0.0, 0.0, 0.0), |(x, y, z), vertex| {
        let (longitude, latitude) = vertex.radians();
        let from_axis = cos(latitude);
        (x + from_axis * cos(longitude), y + from_axis * sin(longitude), z + sin(latitude))
    });
    Point {
        longitude: atan2(y, x) / RADIANS_PER_DEGREE,
        latitude: atan2(z, (x * x + y * y).sqrt()) / RADIANS_PER_DEGREE,
    }
}

/// The even-odd rule: a ray from a point inside to the east crosses an odd number of edges.
fn encloses(vertices: &[Point], Point { longitude, latitude }: Point) -> bool {
    let edges = vertices.iter().zip(vertices.last().into_iter().chain(vertices));
    let crossed = edges.filter(|(from, to)| {
        let east = to.longitude - from.longitude;
        let north = to.latitude - from.latitude;
        (from.latitude > latitude) != (to.latitude > latitude)
            && longitude < from.longitude + east * (latitude - from.latitude) / north
    });
    crossed.count() % 2 == 1
}
