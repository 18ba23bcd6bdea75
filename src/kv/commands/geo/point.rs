//! Positions, and distances on a sphere of the size that Redis assumes for the earth.

use libm::{asin, cos, sin};

use crate::kv::commands::support::Failure;
use crate::kv::commands::support::float::parse_double;

pub(super) const EARTH_RADIUS_METERS: f64 = 6_372_797.560_856;

pub(super) const LONGITUDE_MAX: f64 = 180.0;

/// Where a square map in the Web Mercator projection ends.
pub(super) const LATITUDE_MAX: f64 = 85.051_128_78;

/// The precision of `f64::to_radians` is unspecified, so angles are converted with this factor.
pub(super) const RADIANS_PER_DEGREE: f64 = std::f64::consts::PI / 180.0;

/// In degrees.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

impl Point {
    pub(super) fn parse(longitude: &[u8], latitude: &[u8]) -> Result<Point, Failure> {
        let Some((longitude, latitude)) = parse_double(longitude).zip(parse_double(latitude))
        else {
            return Err(Failure::new("value is not a valid float"));
        };
        if longitude.abs() > LONGITUDE_MAX || latitude.abs() > LATITUDE_MAX {
            let message = format!("invalid longitude,latitude pair {longitude:.6},{latitude:.6}");
            return Err(Failure::new(&message));
        }
        Ok(Point { longitude, latitude })
    }

    /// The longitude and the latitude.
    pub(super) fn radians(self) -> (f64, f64) {
        (self.longitude * RADIANS_PER_DEGREE, self.latitude * RADIANS_PER_DEGREE)
    }
}

/// A point from which many distances are measured.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) point: Point,
    latitude_cosine: f64,
}

impl Origin {
    pub(super) fn new(point: Point) -> Origin {
        Origin { point, latitude_cosine: cos(point.radians().1) }
    }

    /// The distance along a meridian to the latitude of `other`.
    pub(super) fn meters_to_latitude(self, other: Point) -> f64 {
        EARTH_RADIUS_METERS * (other.radians().1 - self.point.radians().1).abs()
    }

    /// The great-circle distance, by the haversine formula.
    pub(super) fn meters_to(self, other: Point) -> f64 {
        let from = self.point.radians();
        let to = other.radians();
        let east = sin((to.0 - from.0) / 2.0);
        if east == 0.0 {
            return self.meters_to_latitude(other);
        }
        let north = sin((to.1 - from.1) / 2.0);
        let haversine = north * north + self.latitude_cosine * cos(to.1) * east * east;
        // Rounding can take it above 1 for opposite points, and a NaN must never become a score.
        2.0 * EARTH_RADIUS_METERS * asin(haversine.min(1.0).sqrt())
    }
}
