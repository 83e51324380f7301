import t from 'tap'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { canTrace, PowerCuts } from './power-cuts.ts'

const timeout = 3_000_000

t.setTimeout(timeout)
if (!canTrace) skipFile(t, 'needs strace')

/** Syncs whose removal no power cut in the model can show. Any other kind of sync must be needed. */
const redundantSyncs: readonly { readonly kind: RegExp; readonly why: string }[] = [
  {
    kind: /db-N\/ after (?!create N\.ldb)/,
    why: 'LevelDB syncs its directory before each MANIFEST, and only a new table depends on that',
  },
  {
    kind: /^member\/ after (make-directory db-N|rename to identity)$/,
    why: 'a checkpoint file is synced into the same directory before anything depends on it',
  },
  {
    kind: /^member\/ after create LOCK\.pid$/,
    why: 'at startup, it matters only if the previous process was killed before its own sync',
  },
  {
    kind: /^member\/wal\/ after rename to raft\.json$/,
    why: 'the first version is synced with the first segment, and later ones only help to notice a wiped disk',
  },
]

/** Differs each day. */
const seed = BigInt(new Date().toISOString().slice(0, 10).replaceAll('-', ''))

for (const [name, count] of [
  ['backend', 1000],
  ['one member', 1000],
  ['three members', 400],
] as const) {
  t.test(
    `${name}: recovery succeeds after each of ${count} power cuts, seed ${seed}`,
    { timeout },
    async (t) => {
      t.equal(await (await PowerCuts.record(name, seed)).findFailure(count), undefined)
    },
  )
}

for (const name of ['backend', 'one member'] as const) {
  t.test(`${name}: the removal of any sync that is needed is noticed`, { timeout }, async (t) => {
    const cuts = await PowerCuts.record(name, 1n)
    for (const kind of cuts.syncKinds) {
      const redundant = redundantSyncs.find((each) => each.kind.test(kind))
      if (redundant) t.comment(`${kind} is redundant: ${redundant.why}`)
      else t.ok(await cuts.findFailure(500, kind), kind)
    }
  })
}
