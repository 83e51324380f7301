import { readFileSync } from 'node:fs'
import t from 'tap'
import { cliReference } from './cli-reference.ts'
import { compatibilityPage } from './compatibility.ts'
import { differencesPage } from './differences.ts'

t.test('docs/reference/compatibility.md is up to date', async (t) => {
  t.equal(
    readFileSync('docs/reference/compatibility.md', 'utf8'),
    compatibilityPage(),
    'run: npm run generate:docs',
  )
})

t.test('docs/reference/cli.md is up to date', async (t) => {
  t.equal(readFileSync('docs/reference/cli.md', 'utf8'), await cliReference(), 'run: npm run generate:docs')
})

t.test('docs/reference/differences.md is up to date', async (t) => {
  t.equal(
    readFileSync('docs/reference/differences.md', 'utf8'),
    differencesPage(),
    'run: npm run generate:docs',
  )
})
