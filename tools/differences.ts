/** Fills in the marked parts of `docs/reference/differences.md`. The rest of that page is edited directly. */
import { readFileSync } from 'node:fs'
import { gaps } from '../lib/api/gaps.ts'
import { ignoredGates, missingGates } from '../lib/api/gates.ts'
import { deliberateClusterDifferences as ofControllers } from '../test/upstream/cluster/deliberate.ts'
import { deliberateNodeDifferences as ofKubelet } from '../test/upstream/node/deliberate.ts'
import { deliberateSequenceDifferences as ofApiserver } from '../test/upstream/sequences/deliberate.ts'
import { assert } from '../lib/platform/assert.ts'
import { table } from './markdown-table.ts'

export function differencesPage(): string {
  const parts = {
    'missing gates': `${missingGates.join(', ')}.`,
    'ignored gates': `${ignoredGates.join(', ')}.`,
    fields: table(
      ['Field', 'What happens instead'],
      gaps.map(({ what, instead }) => [what, instead]),
    ),
    apiserver: Object.keys(ofApiserver)
      .map((text) => `- ${text}`)
      .join('\n'),
    controllers: comparison(ofControllers),
    kubelet: comparison(ofKubelet),
  }
  return Object.entries(parts).reduce(
    (page, [name, text]) => {
      const part = new RegExp(`(?<=<!-- generated: ${name} -->).*?(?=<!-- end -->)`, 's')
      assert(part.test(page), `docs/reference/differences.md has no part named "${name}"`)
      return page.replace(part, () => `\n\n${text}\n\n`)
    },
    readFileSync('docs/reference/differences.md', 'utf8'),
  )
}

function comparison(cases: readonly Record<'when' | 'kubernetes' | 'skedia', string>[]): string {
  return table(
    ['Case', 'Kubernetes', 'Skedia'],
    cases.map(({ when, kubernetes, skedia }) => [when, kubernetes, skedia]),
  )
}
