// The entry of `lessons.html`.
