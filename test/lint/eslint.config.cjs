// ESLint's recommended rules, for Node programs. test/run installs the packages into build/eslint.
const path = require('node:path');
const installed = require('node:module').createRequire(path.join(__dirname, '../../build/eslint/'));
const globals = installed('globals');

module.exports = [
  installed('@eslint/js').configs.recommended,
  { languageOptions: { globals: globals.nodeBuiltin } },
  { ignores: ['**/*.mjs'], languageOptions: { sourceType: 'commonjs', globals: globals.node } },
];
