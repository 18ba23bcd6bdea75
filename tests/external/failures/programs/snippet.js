'use strict';
const { readFileSync } = require('node:fs');

const AsyncFunction = (async () => {}).constructor;

// Runs a piece of the manual's code with these variables, and resolves to what it returns.
module.exports = (file, variables) =>
  AsyncFunction(...Object.keys(variables), readFileSync(file, 'utf8'))(...Object.values(variables));
