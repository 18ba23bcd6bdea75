//! The commands of geospatial indexes: sorted sets whose scores are positions on the earth.
//!
//! | file | content |
//! |---|---|
//! | `point` | a position, and the distance between two |
//! | `grid` | the cells that turn a position into a score, and an area into ranges of scores |
//! | `shape` | circles, boxes and polygons |
//! | `options` | the arguments of a search |
//! | `search` | its execution |
//!
//! Scores and distances are replicated state. All trigonometry therefore comes from `libm`, whose
//! results are the same on every processor. They can differ from Redis' in the last bit.

mod grid;
mod options;
mod point;
mod search;
mod shape;

use super::sorted_set::{AddOptions, add_scored, double};
use super::support::{
    Arguments, Budget, CommandRow, Executed, Failure, Reader, Step, Writer, commands, integer,
};
use crate::kv::bytes::Bytes;
use crate::kv::collections::SortedSet;
use crate::kv::reply::Reply;
use options::Syntax::{AroundMember, AroundPoint, Search};
use options::{destination, meters_per_unit};
use point::{Origin, Point};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V9 in Geo;
    "GEOADD" "key [NX|XX] [CH] longitude latitude member [longitude latitude member ...]",
        at_least(4), Grow(add),
        [Write Geo Slow] [At(0): Write] Arguments,
        "sets the positions of the members and returns how many are new";
    "GEOPOS" "key [member ...]", at_least(1), Read(|it, words| describe(it, words, coordinates)),
        [Read Geo Slow] [At(0): Read] Arguments,
        "returns the longitude and latitude of each member, or _ if it is missing";
    "GEOHASH" "key [member ...]", at_least(1), Read(|it, words| describe(it, words, geohash)),
        [Read Geo Slow] [At(0): Read] Arguments,
        "returns the standard geohash of each member, with _ for each missing member";
    "GEODIST" "key member1 member2 [M|KM|FT|MI]", at_least(3), Read(distance_between),
        [Read Geo Slow] [At(0): Read] Arguments,
        "returns the distance between two members, or _ if one is missing";

    "GEOSEARCH" "key [FROMMEMBER member|FROMLONLAT longitude latitude] \
        [BYRADIUS radius unit|BYBOX width height unit|BYPOLYGON vertices coordinates] \
        [ASC|DESC] [COUNT n] [ANY] [WITHCOORD] [WITHDIST] [WITHHASH]", at_least(6),
        Read(|it, words| search::read(it, words, Search)),
        [Read Geo Slow] [At(0): Read],
        "returns the members in a circle, a box or a polygon",
        help: &[
            "A circle or a box needs a center, and a polygon has none. A unit is M, KM, FT or MI.",
            "The coordinates of a polygon are a longitude and a latitude for each vertex.",
            "COUNT returns the nearest members or, with ANY, the first that are found.",
            "Example: GEOSEARCH shops FROMLONLAT 13.4 52.5 BYRADIUS 2 KM COUNT 10 WITHDIST",
        ];
    "GEOSEARCHSTORE" "destination key [FROMMEMBER member|FROMLONLAT longitude latitude] \
        [BYRADIUS radius unit|BYBOX width height unit|BYPOLYGON vertices coordinates] \
        [ASC|DESC] [COUNT n] [ANY] [STOREDIST]", at_least(7),
        Grow(|it, words| search::write(it, words, Search)),
        [Write Geo Slow] [At(0): Write, At(1): Read],
        "stores the members that GEOSEARCH would return, and returns their number";
    "GEORADIUS" "key longitude latitude radius unit [ASC|DESC] [COUNT n] [ANY] [WITHCOORD] \
        [WITHDIST] [WITHHASH] [STORE destination|STOREDIST destination]", at_least(5),
        Grow(|it, words| search::write(it, words, AroundPoint)),
        [Write Geo Slow] [At(0): Read, Found(|words| destination(words, 5)): Write]
        + HasKeysInOptions + MayStore,
        "returns or stores the members in a circle around a position";
    "GEORADIUS_RO" "key longitude latitude radius unit [ASC|DESC] [COUNT n] [ANY] [WITHCOORD] \
        [WITHDIST] [WITHHASH]", at_least(5), Read(|it, words| search::read(it, words, AroundPoint)),
        [Read Geo Slow] [At(0): Read],
        "like GEORADIUS, but cannot store, and does not go through the log";
    "GEORADIUSBYMEMBER" "key member radius unit [ASC|DESC] [COUNT n] [ANY] [WITHCOORD] \
        [WITHDIST] [WITHHASH] [STORE destination|STOREDIST destination]", at_least(4),
        Grow(|it, words| search::write(it, words, AroundMember)),
        [Write Geo Slow] [At(0): Read, Found(|words| destination(words, 4)): Write]
        + HasKeysInOptions + MayStore,
        "returns or stores the members in a circle around a member";
    "GEORADIUSBYMEMBER_RO" "key member radius unit [ASC|DESC] [COUNT n] [ANY] [WITHCOORD] \
        [WITHDIST] [WITHHASH]", at_least(4),
        Read(|it, words| search::read(it, words, AroundMember)),
        [Read Geo Slow] [At(0): Read],
        "like GEORADIUSBYMEMBER, but cannot store, and does not go through the log";
};

fn add(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let mut options = AddOptions::default();
    let mut flags = [
        ("NX", &mut options.only_new),
        ("XX", &mut options.only_existing),
        ("CH", &mut options.counts_changes),
    ];
    while let Some((_, flag)) = flags.iter_mut().find(|(name, _)| arguments.keyword(name)) {
        **flag = true;
    }
    let (places, rest) = arguments.rest().as_chunks::<3>();
    if places.is_empty() || !rest.is_empty() || options.only_new && options.only_existing {
        return Err(Failure::syntax());
    }
    let scored = places.iter().map(|[longitude, latitude, member]| {
        Point::parse(longitude, latitude).map(|point| (member, grid::score_of(point)))
    });
    add_scored(writer, key, &scored.collect::<Result<Vec<_>, _>>()?, options).map(integer)
}

fn locate(set: Option<&SortedSet>, member: &[u8]) -> Option<Point> {
    set?.score(member).map(grid::point_of)
}

/// GEOPOS and GEOHASH.
fn describe(
    reader: Reader<'_>,
    mut arguments: Arguments<'_>,
    item: fn(&Budget, Option<Point>) -> Executed,
) -> Executed {
    let set = reader.get(arguments.word()?)?;
    let members = arguments.rest();
    reader.budget.visit(members.len())?;
    reader.budget.charge(Step::LookUp, members.len())?;
    let items = members.iter().map(|member| item(reader.budget, locate(set, member)));
    items.collect::<Result<_, _>>().map(Reply::List)
}

fn coordinates(budget: &Budget, point: Option<Point>) -> Executed {
    budget.reply(1, 0)?;
    let Some(Point { longitude, latitude }) = point else { return Ok(Reply::NullList) };
    Ok(Reply::List(vec![double(budget, longitude)?, double(budget, latitude)?]))
}

fn geohash(budget: &Budget, point: Option<Point>) -> Executed {
    let text = point.map(grid::geohash_of);
    budget.reply(1, text.map_or(0, |text| text.len()))?;
    Ok(text.map_or(Reply::Nothing, |text| Reply::Value(Bytes::from(&text[..]))))
}

fn distance_between(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let from = arguments.word()?;
    let to = arguments.word()?;
    let unit = arguments.optional();
    arguments.finish()?;
    let unit_meters = unit.map_or(Ok(1.0), |unit| meters_per_unit(unit))?;
    let set = reader.get(key)?;
    reader.budget.charge(Step::LookUp, 2)?;
    let Some((from, to)) = locate(set, from).zip(locate(set, to)) else {
        return Ok(Reply::Nothing);
    };
    distance(reader.budget, Origin::new(from).meters_to(to) / unit_meters)
}

/// A distance as text with four decimals.
fn distance(budget: &Budget, distance: f64) -> Executed {
    const SCALE: u64 = 10_000;
    budget.charge(Step::FormatScore, 1)?;
    let scaled = (distance * SCALE as f64).round_ties_even() as u64;
    let text = format!("{}.{:04}", scaled / SCALE, scaled % SCALE);
    budget.reply(1, text.len())?;
    Ok(Reply::Value(text.into()))
}
