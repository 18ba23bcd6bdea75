//! Finds the members in a shape, and returns or stores them.

use super::options::{Options, Order, Syntax};
use super::point::Origin;
use super::{coordinates, distance, grid};
use crate::kv::collections::{Member, SortedSet};
use crate::kv::commands::sorted_set::{collect, store};
use crate::kv::commands::support::{Arguments, Budget, Executed, Failure, Reader, Step, Writer};
use crate::kv::reply::Reply;

struct Match<'a> {
    member: Member<'a>,
    score: f64,
    meters: f64,
    /// Breaks ties, so that the result does not depend on the algorithm that sorts it.
    rank: usize,
}

pub(super) fn read(reader: Reader<'_>, mut arguments: Arguments<'_>, syntax: Syntax) -> Executed {
    let set = reader.get(arguments.word()?)?;
    let options = Options::parse(arguments, syntax, set, None, reader.budget)?;
    reply(search(set, &options, reader.budget)?, &options, reader.budget)
}

pub(super) fn write(
    writer: &mut Writer<'_, '_>,
    mut arguments: Arguments<'_>,
    syntax: Syntax,
) -> Executed {
    let (destination, event) = match syntax {
        Syntax::Search => (Some(arguments.word()?), "geosearchstore"),
        Syntax::AroundPoint | Syntax::AroundMember => (None, "georadiusstore"),
    };
    let set = writer.get(arguments.word()?)?;
    let options = Options::parse(arguments, syntax, set, destination, writer.budget)?;
    let matches = search(set, &options, writer.budget)?;
    let Some(destination) = options.destination else {
        return reply(matches, &options, writer.budget);
    };
    let result = collect(
        writer.budget,
        matches.len(),
        &mut matches.into_iter().map(|found| match options.stores_distance {
            true => (found.member, found.meters / options.unit_meters),
            false => (found.member, found.score),
        }),
    )?;
    Ok(store(writer, event, destination, result))
}

/// The selected members, in the order of the reply.
fn search<'a>(
    set: Option<&'a SortedSet>,
    options: &Options<'_>,
    budget: &Budget,
) -> Result<Vec<Match<'a>>, Failure> {
    let mut matches = scan(set, options, budget)?;
    let implied = (options.count.is_some() && !options.takes_any).then_some(Order::NearestFirst);
    let Some(order) = options.order.or(implied) else { return Ok(matches) };
    let compare = |a: &Match<'_>, b: &Match<'_>| {
        let (first, second) = if order == Order::NearestFirst { (a, b) } else { (b, a) };
        first.meters.total_cmp(&second.meters).then(a.rank.cmp(&b.rank))
    };
    if let Some(count) = options.count.filter(|count| *count < matches.len()) {
        matches.select_nth_unstable_by(count, compare);
        matches.truncate(count);
    }
    matches.sort_unstable_by(compare);
    Ok(matches)
}

/// Tests the members of the cells around the shape, and is charged for each of them.
fn scan<'a>(
    set: Option<&'a SortedSet>,
    options: &Options<'_>,
    budget: &Budget,
) -> Result<Vec<Match<'a>>, Failure> {
    let mut matches = Vec::new();
    let (Some(set), Some(center), Some(shape)) = (set, options.center, &options.shape) else {
        return Ok(matches);
    };
    let center = Origin::new(center);
    let enough = options.count.filter(|_| options.takes_any);
    let visits = shape.visits_per_point() + budget.visits_of(Step::MeasureDistance);
    for scores in shape.scores(center) {
        budget.charge(Step::LookUp, 2)?;
        let first = set.count_below(scores.start, false);
        let members = set.range(first..set.len()).take_while(|(_, score)| *score < scores.end);
        for (rank, (member, score)) in (first..).zip(members) {
            budget.visit(visits)?;
            let Some(meters) = shape.meters_if_inside(center, grid::point_of(score)) else {
                continue;
            };
            budget.charge(Step::Sort, 1)?;
            matches.push(Match { member, score, meters, rank });
            if Some(matches.len()) == enough {
                return Ok(matches);
            }
        }
    }
    Ok(matches)
}

fn reply(matches: Vec<Match<'_>>, options: &Options<'_>, budget: &Budget) -> Executed {
    if !options.has_details() {
        return budget.values(matches.into_iter().map(|it| it.member)).map(Reply::List);
    }
    let details = [options.with_distance, options.with_score, options.with_coordinates];
    let len = 1 + details.into_iter().filter(|is_wanted| *is_wanted).count();
    let describe = |Match { member, score, meters, .. }| {
        budget.reply(1 + usize::from(options.with_score), 0)?;
        let mut items = Vec::with_capacity(len);
        items.push(budget.value(member)?);
        if options.with_distance {
            items.push(distance(budget, meters / options.unit_meters)?);
        }
        if options.with_score {
            items.push(Reply::Integer(score as i64));
        }
        if options.with_coordinates {
            items.push(coordinates(budget, Some(grid::point_of(score)))?);
        }
        Ok(Reply::List(items))
    };
    matches.into_iter().map(describe).collect::<Result<_, _>>().map(Reply::List)
}
