'use strict';
// The rules for the tests' Node.js programs. `run` installs eslint beside the clients.
const { configs } = require('@eslint/js');

module.exports = [
  configs.recommended,
  {
    languageOptions: {
      sourceType: 'commonjs',
      globals: { console: 'readonly', process: 'readonly' },
    },
    rules: { eqeqeq: 'error', 'prefer-const': 'error', strict: 'error' },
  },
];
