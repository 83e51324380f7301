import { readFileSync } from 'node:fs'
import t from 'tap'
import { cliReference } from './cli-reference.ts'
import { compatibilityPage } from './compatibility.ts'
import { differencesPage } from './differences.ts'

t.test('docs/compatibility.md is up to date', async (t) => {
  t.equal(readFileSync('docs/compatibility.md', 'utf8'), compatibilityPage(), 'run: npm run generate:docs')
})

t.test('docs/cli.md is up to date', async (t) => {
  t.equal(readFileSync('docs/cli.md', 'utf8'), await cliReference(), 'run: npm run generate:docs')
})

t.test('docs/differences.md is up to date', async (t) => {
  t.equal(readFileSync('docs/differences.md', 'utf8'), differencesPage(), 'run: npm run generate:docs')
})
