//! The files of `web/`, compiled into the binary.

macro_rules! files {
    ($($path:literal)*) => { &[$(($path, include_str!(concat!("web/", $path)))),*] };
}

/// Each file's path below `web/`, and its text. A test compares the list with the folder.
pub const FILES: &[(&str, &str)] = files! {
    "icon.svg"
    "index.html"
    "lessons/basics.json"
    "lessons/election.json"
    "lessons/figure-8-commit.json"
    "lessons/figure-8.json"
    "lessons/index.json"
    "lessons/log-repair.json"
    "lessons/membership.json"
    "lessons/partitioned-leader.json"
    "lessons/snapshot.json"
    "lessons/split-vote.json"
    "live/commands.js"
    "live/login.js"
    "live/main.js"
    "live/model/clocks.js"
    "live/model/cluster.js"
    "live/model/flights.js"
    "live/model/server.js"
    "live/model/timeline.js"
    "live/model/verdict.js"
    "live/net/addresses.js"
    "live/net/connection.js"
    "live/net/http.js"
    "live/net/poller.js"
    "live/protocol.js"
    "live/views/cluster.js"
    "live/views/controls.js"
    "live/views/gate.js"
    "live/views/problems.js"
    "live/views/server-faults.js"
    "live/views/server-panel.js"
    "live/views/shell.js"
    "live/views/toolbar.js"
    "panels/charts-lines.js"
    "panels/charts-metrics.js"
    "panels/charts-plot.js"
    "panels/charts-sample.js"
    "panels/charts.js"
    "panels/console-history.js"
    "panels/console-text.js"
    "panels/console.js"
    "panels/sequence.js"
    "picture/board.js"
    "picture/cluster/card.js"
    "picture/cluster/links.js"
    "picture/cluster/messages.js"
    "picture/cluster/ring.js"
    "picture/cluster/server.js"
    "picture/cluster/traffic.js"
    "picture/elements.js"
    "picture/icons.js"
    "picture/keys.js"
    "picture/logs/card.js"
    "picture/logs/conflicts.js"
    "picture/logs/folds.js"
    "picture/logs/row.js"
    "picture/logs/scrolling.js"
    "picture/logs/window.js"
    "picture/roles.js"
    "picture/terms.js"
    "picture/timeline/card.js"
    "picture/timeline/lines.js"
    "picture/timeline/rules.js"
    "picture/tooltip.js"
    "replay/commentary.js"
    "replay/controls.js"
    "replay/diagram.js"
    "replay/drawing.js"
    "replay/frames.js"
    "replay/history.js"
    "replay/lessons-page.js"
    "replay/lessons.js"
    "replay/main.js"
    "replay/messages.js"
    "replay/outline.js"
    "replay/playback.js"
    "replay/player.js"
    "replay/recording.js"
    "shared/dom.js"
    "shared/format.js"
    "shared/theme.js"
    "shared/types.js"
    "styles/base.css"
    "styles/charts.css"
    "styles/console.css"
    "styles/live.css"
    "styles/picture-cluster.css"
    "styles/picture-logs.css"
    "styles/picture.css"
    "styles/replay.css"
};

/// The media type and the text of a file.
pub fn get(path: &str) -> Option<(&'static str, &'static str)> {
    let (_, text) = FILES.iter().find(|(name, _)| *name == path)?;
    let media_type = match path.rsplit('.').next()? {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "application/json",
    };
    Some((media_type, text))
}
