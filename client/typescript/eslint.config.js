// The rules that .ci/lint-clients applies to TypeScript, with the limits that the Rust code has too.

import js from '@eslint/js';
import typescript from 'typescript-eslint';

export default [
  { ignores: ['**/generated', '**/dist', '**/*.js'] },
  js.configs.recommended,
  ...typescript.configs.recommendedTypeChecked,
  {
    languageOptions: { parserOptions: { project: './tsconfig.lint.json' } },
    rules: {
      eqeqeq: ['error', 'smart'],
      'max-len': ['error', 120],
      'max-lines': ['error', 400],
      'max-lines-per-function': ['error', 60],
      '@typescript-eslint/no-floating-promises': [
        'error',
        { allowForKnownSafeCalls: [{ from: 'package', package: 'node:test', name: 'test' }] },
      ],
    },
  },
];
