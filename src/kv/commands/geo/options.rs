//! The arguments of GEOSEARCH, GEORADIUS and their variants.

use std::ops::Range;

use super::locate;
use super::point::Point;
use super::shape::{Shape, centroid};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::collections::SortedSet;
use crate::kv::commands::support::float::parse_double;
use crate::kv::commands::support::{Arguments, Budget, Failure, Step, is};

/// How a command gives its center and its shape.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    /// As options.
    Search,
    /// `longitude latitude radius unit`
    AroundPoint,
    /// `member radius unit`
    AroundMember,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    NearestFirst,
    FarthestFirst,
}

#[derive(Default)]
pub(super) struct Options<'a> {
    /// The center and the shape can be missing only if the key is absent.
    pub(super) center: Option<Point>,
    pub(super) shape: Option<Shape>,
    /// The length of the unit in which distances are returned or stored.
    pub(super) unit_meters: f64,
    pub(super) order: Option<Order>,
    pub(super) count: Option<usize>,
    /// ANY: the search ends when it has found `count` members.
    pub(super) takes_any: bool,
    pub(super) with_distance: bool,
    pub(super) with_score: bool,
    pub(super) with_coordinates: bool,
    pub(super) destination: Option<&'a Bytes>,
    pub(super) stores_distance: bool,
    /// The options that have given the center and the shape. Only the same one may follow.
    center_option: Option<&'a Bytes>,
    shape_option: Option<&'a Bytes>,
}

impl<'a> Options<'a> {
    /// Reads the arguments after the key, which holds `set`. GEOSEARCHSTORE has a `destination`.
    pub(super) fn parse(
        mut arguments: Arguments<'a>,
        syntax: Syntax,
        set: Option<&SortedSet>,
        destination: Option<&'a Bytes>,
        budget: &Budget,
    ) -> Result<Options<'a>, Failure> {
        let mut options = Options { destination, unit_meters: 1.0, ..Options::default() };
        match syntax {
            Syntax::Search => {}
            // Redis does not check the radius then.
            Syntax::AroundMember if set.is_none() => _ = arguments.words(3)?,
            Syntax::AroundMember => {
                options.read_member(&mut arguments, set, budget)?;
                options.read_circle(&mut arguments)?;
            }
            Syntax::AroundPoint => {
                options.center = Some(Point::parse(arguments.word()?, arguments.word()?)?);
                options.read_circle(&mut arguments)?;
            }
        }
        while let Some(option) = arguments.optional() {
            if is(option, "ASC") {
                options.order = Some(Order::NearestFirst);
            } else if is(option, "DESC") {
                options.order = Some(Order::FarthestFirst);
            } else if is(option, "COUNT") {
                let count = usize::try_from(arguments.integer()?).ok().filter(|it| *it > 0);
                options.count = Some(count.ok_or_else(|| Failure::new("COUNT must be > 0"))?);
            } else if is(option, "ANY") {
                options.takes_any = true;
            } else if is(option, "WITHDIST") {
                options.with_distance = true;
            } else if is(option, "WITHHASH") {
                options.with_score = true;
            } else if is(option, "WITHCOORD") {
                options.with_coordinates = true;
            } else if is(option, "STOREDIST") && destination.is_some() {
                options.stores_distance = true;
            } else if syntax == Syntax::Search {
                options.read_area(option, &mut arguments, set, budget)?;
            } else if names_destination(option) && arguments.spec.writes {
                options.destination = Some(arguments.word()?);
                options.stores_distance = is(option, "STOREDIST");
            } else {
                return Err(Failure::syntax());
            }
        }
        options.check(arguments.command(), syntax)?;
        Ok(options)
    }

    /// Whether each member of the reply is a list.
    pub(super) fn has_details(&self) -> bool {
        self.with_distance || self.with_score || self.with_coordinates
    }

    /// Reads an option of GEOSEARCH that gives the center or the shape.
    fn read_area(
        &mut self,
        option: &'a Bytes,
        arguments: &mut Arguments<'a>,
        set: Option<&SortedSet>,
        budget: &Budget,
    ) -> Result<(), Failure> {
        let choose = |chosen: &mut Option<&'a Bytes>| {
            chosen.replace(option).is_none_or(|before| before.eq_ignore_ascii_case(option))
        };
        if is(option, "FROMMEMBER") && choose(&mut self.center_option) {
            self.read_member(arguments, set, budget)
        } else if is(option, "FROMLONLAT") && choose(&mut self.center_option) {
            self.center = Some(Point::parse(arguments.word()?, arguments.word()?)?);
            Ok(())
        } else if is(option, "BYRADIUS") && choose(&mut self.shape_option) {
            self.read_circle(arguments)
        } else if is(option, "BYBOX") && choose(&mut self.shape_option) {
            self.read_box(arguments)
        } else if is(option, "BYPOLYGON")
            && arguments.len() >= 2
            && choose(&mut self.center_option)
            && choose(&mut self.shape_option)
        {
            self.read_polygon(arguments, budget)
        } else {
            Err(Failure::syntax())
        }
    }

    fn read_member(
        &mut self,
        arguments: &mut Arguments<'_>,
        set: Option<&SortedSet>,
        budget: &Budget,
    ) -> Result<(), Failure> {
        budget.charge(Step::LookUp, 1)?;
        self.center = locate(set, arguments.word()?);
        if set.is_some() && self.center.is_none() {
            return Err(Failure::new("could not decode requested zset member"));
        }
        Ok(())
    }

    fn read_circle(&mut self, arguments: &mut Arguments<'_>) -> Result<(), Failure> {
        let radius = arguments.word()?;
        let unit = arguments.word()?;
        let radius = length(radius, "radius")?;
        if radius < 0.0 {
            return Err(Failure::new("radius cannot be negative"));
        }
        self.unit_meters = meters_per_unit(unit)?;
        self.shape = Some(Shape::Circle { radius: radius * self.unit_meters });
        Ok(())
    }

    fn read_box(&mut self, arguments: &mut Arguments<'_>) -> Result<(), Failure> {
        let width = arguments.word()?;
        let height = arguments.word()?;
        let unit = arguments.word()?;
        let sides = [length(width, "width")?, length(height, "height")?];
        if sides.iter().any(|side| *side < 0.0) {
            return Err(Failure::new("height or width cannot be negative"));
        }
        self.unit_meters = meters_per_unit(unit)?;
        let [width, height] = sides.map(|side| side * self.unit_meters);
        self.shape = Some(Shape::Box { width, height });
        Ok(())
    }

    fn read_polygon(
        &mut self,
        arguments: &mut Arguments<'_>,
        budget: &Budget,
    ) -> Result<(), Failure> {
        let count = parse_integer(arguments.word()?);
        let count = count.ok_or_else(|| Failure::new("invalid number of vertices"))?;
        let count = usize::try_from(count).ok().filter(|it| (3..=arguments.len() / 2).contains(it));
        let too_few = || Failure::new("GEOSEARCH BYPOLYGON must have at least 3 vertices");
        let pairs = arguments.words(2 * count.ok_or_else(too_few)?)?.as_chunks::<2>().0;
        budget.visit(pairs.len())?;
        budget.charge(Step::ReadVertex, pairs.len())?;
        let vertices = pairs.iter().map(|[longitude, latitude]| Point::parse(longitude, latitude));
        let vertices = vertices.collect::<Result<Vec<_>, _>>()?;
        self.center = Some(centroid(&vertices));
        self.shape = Some(Shape::Polygon(vertices));
        Ok(())
    }

    fn check(&self, command: &str, syntax: Syntax) -> Result<(), Failure> {
        let is_search = syntax == Syntax::Search;
        let message = if self.destination.is_some() && self.has_details() {
            let subject = if is_search { command } else { "STORE option in GEORADIUS" };
            &format!("{subject} is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        } else if is_search && self.center_option.is_none() {
            &format!("exactly one of FROMMEMBER or FROMLONLAT can be specified for {command}")
        } else if is_search && self.shape_option.is_none() {
            &format!("exactly one of BYRADIUS and BYBOX can be specified for {command}")
        } else if self.takes_any && self.count.is_none() {
            "the ANY argument requires COUNT argument"
        } else {
            return Ok(());
        };
        Err(Failure::new(message))
    }
}

fn length(text: &[u8], name: &str) -> Result<f64, Failure> {
    parse_double(text).ok_or_else(|| Failure::new(&format!("need numeric {name}")))
}

pub(super) fn meters_per_unit(unit: &[u8]) -> Result<f64, Failure> {
    let units = [("M", 1.0), ("KM", 1000.0), ("FT", 0.3048), ("MI", 1609.34)];
    let meters = units.into_iter().find(|(name, _)| is(unit, name)).map(|(_, meters)| meters);
    meters.ok_or_else(|| Failure::new("unsupported unit provided. please use M, KM, FT, MI"))
}

fn names_destination(option: &[u8]) -> bool {
    is(option, "STORE") || is(option, "STOREDIST")
}

/// Where GEORADIUS has the key that it writes, for code that examines a call without executing it.
/// The options start at `first`.
pub(super) fn destination(arguments: &[Bytes], first: usize) -> Range<usize> {
    let next = |at: &usize| Some(at + 1 + usize::from(names_destination(arguments.get(*at)?)));
    let options =
        std::iter::successors(Some(first), next).take_while(|at| at + 1 < arguments.len());
    let last = options.filter(|at| names_destination(&arguments[*at])).last();
    last.map_or(0..0, |at| at + 1..at + 2)
}
