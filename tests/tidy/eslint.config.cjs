// SPDX-License-Identifier: Apache-2.0
// The rules of check_packages.sh. It names the folder of these modules in NODE_PATH.
const js = require('@eslint/js');
const globals = require('globals');

const inBrowser = ['**/console/*.js', '**/page/*.js'];

module.exports = [
  js.configs.recommended,
  { files: inBrowser, languageOptions: { globals: globals.browser } },
  { ignores: inBrowser, languageOptions: { globals: globals.node } },
  {
    rules: {
      eqeqeq: 'error',
      'max-len': ['error', 160],
      'no-var': 'error',
      'prefer-const': 'error',
      quotes: ['error', 'single'],
      semi: 'error',
    },
  },
];
