//! A failing run as the JSON that the dashboard's replay page plays.

use super::{Packet, ServerId};

pub struct Recording<'a> {
    pub seed: u64,
    /// Each server before the first step, like `Scene::state`.
    pub start: Vec<String>,
    pub scenes: &'a [Scene],
    pub property: &'a str,
    pub detail: &'a str,
    pub location: Option<&'a str>,
    /// The first broken rule, and its step.
    pub mistake: Option<&'a (String, usize)>,
}

/// What the page shows of one step.
pub struct Scene {
    pub server: ServerId,
    pub topic: &'static str,
    pub sentence: String,
    /// The server after the step, as the JSON of a `ServerChange`.
    pub state: String,
    /// A position among the packets that all scenes have sent.
    pub received: Option<usize>,
    pub sent: Vec<Packet<Label>>,
}

/// What the page shows of one message.
pub struct Label {
    pub term: Option<u64>,
    pub entries: usize,
    pub is_refusal: bool,
    pub text: String,
}

/// A JSON object. Each value is displayed as it is, so text goes through `quote` first.
macro_rules! object {
    ($($name:ident: $value:expr),* $(,)?) => {
        format!("{{{}}}", [$(format!("\"{}\":{}", stringify!($name), $value)),*].join(","))
    };
}
#[allow(unused_imports, reason = "only the simulator of the core imports it")]
pub(crate) use object;

pub fn array(items: impl IntoIterator<Item = impl ToString>) -> String {
    format!("[{}]", items.into_iter().map(|it| it.to_string()).collect::<Vec<_>>().join(","))
}

pub fn optional(value: Option<impl ToString>) -> String {
    value.map_or("null".to_owned(), |it| it.to_string())
}

pub fn quote(text: &str) -> String {
    let escape = |character: char| match character {
        '"' | '\\' | '\0'..' ' => format!("\\u{:04x}", u32::from(character)),
        _ => character.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

impl Recording<'_> {
    /// The format is described in `src/dashboard/web/replay/recording.js`. Step 0 is the start.
    pub fn to_json(&self) -> String {
        let scenes = self.scenes;
        let step = |number: usize, servers: String, events: Vec<String>| {
            object! { time_us: number, servers: servers, events: array(events) }
        };
        let mut steps = vec![step(0, array(&self.start), Vec::new())];
        for (number, scene) in (1..).zip(scenes) {
            let event = |topic, text: &str| {
                let id = scene.server.0;
                let topic = quote(topic);
                let text = quote(text);
                object! { server: id, topic: topic, text: text, tag: "null", section: "null" }
            };
            let mut events = vec![event(scene.topic, &scene.sentence)];
            if let Some((text, _)) = self.mistake.filter(|(_, step)| *step == number) {
                events.push(event("violation", &format!("The first mistake: {text}.")));
            }
            steps.push(step(number, array([&scene.state]), events));
        }
        let violation = object! {
            step: scenes.len(), property: quote(self.property), detail: quote(self.detail),
            rule: "null", source: optional(self.location.map(quote)), diff: "null",
        };
        let crashes = scenes.iter().filter(|it| it.topic == "fault").map(|it| it.sentence.clone());
        let network = "Messages are lost, delayed or duplicated as the diagram shows.".to_owned();
        let faults = array(crashes.chain([network]).map(|it| quote(&it)));
        object! {
            title: quote(&format!("Simulation of seed {}", self.seed)), command: "null",
            summary: quote("The shortest failing run that the simulator has found."),
            has_clock: false, server_ids: array(1..=self.start.len()), steps: array(steps),
            messages: array(messages(scenes)), violation: violation, faults: faults,
            omitted: "null",
        }
    }
}

/// A message appears once for each step that receives it. If there is none, it is lost.
fn messages(scenes: &[Scene]) -> Vec<String> {
    let sent = (1..).zip(scenes).flat_map(|(step, it)| it.sent.iter().map(move |it| (step, it)));
    let mut messages = Vec::new();
    for (position, (sent_step, Packet { from, to, kind, message, .. })) in sent.enumerate() {
        let receipts = (1..).zip(scenes).filter(|(_, it)| it.received == Some(position));
        let mut ends: Vec<_> = receipts.map(|(step, _)| (Some(step), false)).collect();
        if ends.is_empty() {
            let is_lost = sent_step < scenes.len();
            ends.push((is_lost.then_some(sent_step + 1), is_lost));
        }
        let Label { term, entries, is_refusal, text } = message;
        messages.extend(ends.into_iter().map(|(ended_step, is_lost)| {
            object! {
                from: from.0, to: to.0, sent_step: sent_step, ended_step: optional(ended_step),
                is_lost: is_lost, kind: quote(kind), term: optional(*term), entries: entries,
                is_refusal: is_refusal, text: quote(text),
            }
        }));
    }
    messages
}
