//! The sandbox of scripts.
