/** `npm run generate:docs`: writes the pages that are derived from the code. */
import { writeFileSync } from 'node:fs'
import { cliReference } from './cli-reference.ts'
import { compatibilityPage } from './compatibility.ts'
import { differencesPage } from './differences.ts'

writeFileSync('docs/cli.md', await cliReference())
writeFileSync('docs/compatibility.md', compatibilityPage())
writeFileSync('docs/differences.md', differencesPage())
