// Finds Chromium. Run alone, it fails unless the browser tests have all that they need.

import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

export { chromium } from 'playwright-core';

const folders = (process.env.PATH ?? '').split(delimiter);
const candidates = ['chromium', 'chromium-browser', 'google-chrome'].flatMap((name) => folders.map((folder) => join(folder, name)));

export const executablePath = process.env.WAYMARK_CHROMIUM ?? candidates.find((path) => existsSync(path));
if (!executablePath) throw new Error('Chromium is not on the PATH: install it, or name it in WAYMARK_CHROMIUM');
