//! The files of `web/`, compiled into the binary.

macro_rules! files {
    ($($path:literal)*) => { &[$(($path, include_str!(concat!("web/", $path)))),*] };
}

/// Each file's path below `web/`, and its text. A test compares the list with the folder.
pub const FILES: &[(&str, &str)] = files! {
    "icon.svg"
    "index.html"
    "live/icon.svg"
    "live/protocol.js"
    "panels/charts-sample.js"
    "picture/board.js"
    "picture/cluster"
    "picture/elements.js"
    "picture/icons.js"
    "picture/logs"
    "picture/roles.js"
    "picture/terms.js"
    "picture/timeline"
    "picture/tooltip.js"
    "replay/recording.js"
    "shared/dom.js"
    "shared/format.js"
    "shared/theme.js"
    "shared/types.js"
    "styles/base.css"
    "styles/picture.css"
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
