//! Maps positions to scores, and areas to ranges of scores.
//!
//! At level n the map is a grid of 2ⁿ by 2ⁿ cells. A cell's number interleaves the bits of its
//! column and its row, so the cells within a larger cell have consecutive numbers. A member's score
//! is the number of its cell at the finest level, as in Redis.
//!
//! A search reads the cell of its center and up to eight neighbors, at a level whose cells are
//! about as large as its shape. Redis reads the same cells in the same order, so unsorted results
//! agree.

use std::ops::Range;

use super::point::{LATITUDE_MAX, LONGITUDE_MAX, Point};

/// The 52 bits of a cell's number fit into a score exactly.
const FINEST_LEVEL: u32 = 26;

/// Half the width of a map in the Web Mercator projection.
const HALF_EQUATOR_METERS: f64 = 20_037_726.37;

/// Beyond each of these latitudes the cells are so narrow that a search needs a coarser level.
const POLAR_LATITUDES: [f64; 2] = [66.0, 80.0];

/// A cell and its neighbors, as steps to the east and to the north.
const NEIGHBORHOOD: [(i32, i32); 9] =
    [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];

/// Mask n has alternating runs of 2ⁿ ones and zeros.
const MASKS: [u64; 6] = [
    0x5555_5555_5555_5555,
    0x3333_3333_3333_3333,
    0x0f0f_0f0f_0f0f_0f0f,
    0x00ff_00ff_00ff_00ff,
    0x0000_ffff_0000_ffff,
    0x0000_0000_ffff_ffff,
];

/// The edges of an area, in degrees.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) west: f64,
    pub(super) east: f64,
    pub(super) south: f64,
    pub(super) north: f64,
}

/// As in Redis, a point exactly on the eastern or northern edge of the map is in an extra column or
/// row beyond that edge.
#[derive(Clone, Copy)]
struct Cell {
    level: u32,
    column: u32,
    row: u32,
}

impl Cell {
    /// The cell of a point on a map that ends at `latitude_max`.
    fn containing(point: Point, level: u32, latitude_max: f64) -> Cell {
        let index = |degrees, max: f64| ((degrees + max) / (2.0 * max) * side(level)) as u32;
        let column = index(point.longitude, LONGITUDE_MAX);
        Cell { level, column, row: index(point.latitude, latitude_max) }
    }

    fn number(self) -> u64 {
        spread(self.column) << 1 | spread(self.row)
    }

    fn scores(self) -> Range<f64> {
        let score = |number: u64| (number << (2 * (FINEST_LEVEL - self.level))) as f64;
        score(self.number())..score(self.number() + 1)
    }

    fn bounds(self) -> Bounds {
        let edges = |index: u32, max: f64| {
            [index, index.wrapping_add(1)]
                .map(|it| f64::from(it) / side(self.level) * (2.0 * max) - max)
        };
        let [west, east] = edges(self.column, LONGITUDE_MAX);
        let [south, north] = edges(self.row, LATITUDE_MAX);
        Bounds { west, east, south, north }
    }

    /// Wraps around at the edges of the map.
    fn neighbor(self, east: i32, north: i32) -> Cell {
        let moved = |index: u32, steps| match steps {
            0 => index,
            _ => index.wrapping_add_signed(steps) % (1 << self.level),
        };
        Cell { column: moved(self.column, east), row: moved(self.row, north), ..self }
    }
}

/// The number of cells along a side of the map.
fn side(level: u32) -> f64 {
    f64::from(1u32 << level)
}

/// Moves bit n to position 2n.
fn spread(index: u32) -> u64 {
    (0..5).rev().fold(index.into(), |bits: u64, n| (bits | bits << (1 << n)) & MASKS[n])
}

/// Moves bit 2n to position n, and drops the odd bits.
fn gather(number: u64) -> u32 {
    (0..5).fold(number & MASKS[0], |bits, n| (bits | bits >> (1 << n)) & MASKS[n + 1]) as u32
}

pub(super) fn score_of(point: Point) -> f64 {
    Cell::containing(point, FINEST_LEVEL, LATITUDE_MAX).number() as f64
}

/// The middle of the score's cell. ZADD can store any score, so every score gives a valid point.
pub(super) fn point_of(score: f64) -> Point {
    let number = score as u64;
    let cell = Cell { level: FINEST_LEVEL, column: gather(number >> 1), row: gather(number) };
    let Bounds { west, east, south, north } = cell.bounds();
    Point {
        longitude: ((west + east) / 2.0).min(LONGITUDE_MAX),
        latitude: ((south + north) / 2.0).min(LATITUDE_MAX),
    }
}

/// The standard geohash, whose map reaches the poles. A score is too coarse for the last digit.
pub(super) fn geohash_of(point: Point) -> [u8; 11] {
    const DIGITS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
    let number = Cell::containing(point, FINEST_LEVEL, 90.0).number();
    std::array::from_fn(|at| match (2 * FINEST_LEVEL as usize).checked_sub(5 * (at + 1)) {
        Some(shift) => DIGITS[(number >> shift & 31) as usize],
        None => DIGITS[0],
    })
}

/// The ranges of scores to read for a shape that lies within `bounds`, and within `radius_meters`
/// of `center`. They do not overlap.
pub(super) fn cover(center: Point, radius_meters: f64, bounds: Bounds) -> Vec<Range<f64>> {
    // The center of a wide polygon can be nearer to a pole than the map reaches.
    let center = Point { latitude: center.latitude.clamp(-LATITUDE_MAX, LATITUDE_MAX), ..center };
    let mut cell = Cell::containing(center, level_for(center, radius_meters), LATITUDE_MAX);
    let is_too_fine = cell.neighbor(0, 1).bounds().north < bounds.north
        || cell.neighbor(0, -1).bounds().south > bounds.south
        || cell.neighbor(1, 0).bounds().east < bounds.east
        || cell.neighbor(-1, 0).bounds().west > bounds.west;
    if is_too_fine && cell.level > 1 {
        cell = Cell::containing(center, cell.level - 1, LATITUDE_MAX);
    }
    let own = cell.bounds();
    let mut ranges = Vec::with_capacity(NEIGHBORHOOD.len());
    for (east, north) in NEIGHBORHOOD {
        let is_beyond_shape = north > 0 && own.north > bounds.north
            || north < 0 && own.south < bounds.south
            || east > 0 && own.east > bounds.east
            || east < 0 && own.west < bounds.west;
        // At level 1 a shape may span a pole, and opposite neighbors are the same cell.
        let scores = cell.neighbor(east, north).scores();
        if (cell.level == 1 || !is_beyond_shape) && !ranges.contains(&scores) {
            ranges.push(scores);
        }
    }
    ranges
}

fn level_for(center: Point, radius_meters: f64) -> u32 {
    if radius_meters == 0.0 {
        return FINEST_LEVEL;
    }
    let doubled = std::iter::successors(Some(radius_meters), |meters| Some(meters * 2.0));
    let doublings = doubled.take(64).take_while(|meters| *meters < HALF_EQUATOR_METERS).count();
    let coarser = POLAR_LATITUDES.iter().filter(|it| center.latitude.abs() > **it).count();
    (doublings.saturating_sub(1 + coarser) as u32).clamp(1, FINEST_LEVEL)
}
