// The recommended rules, and the limits on files and functions that the Rust code has too.

import js from '@eslint/js';
import globals from 'globals';

export default [
  { ignores: ['web/vendor'] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: {
      eqeqeq: ['error', 'smart'],
      'max-lines': ['error', 400],
      'max-lines-per-function': ['error', 60],
      'no-eval': 'error',
      'no-restricted-properties': ['error', { property: 'innerHTML', message: "Users' text must never become markup." }],
      'prefer-const': 'error',
    },
  },
  { files: ['tests/**'], languageOptions: { globals: globals.node } },
];
