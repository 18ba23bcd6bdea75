'use strict';
// The rules for the files that .ci/run names. `run` installs eslint beside the clients.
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
