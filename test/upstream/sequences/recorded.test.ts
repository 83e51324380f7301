/** Replays the shrunk sequences on which Skedia once differed from kube-apiserver. */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { type SupportedVersion, latestVersion } from '../../../lib/api/features.ts'
import { parseJsonText } from '../../../lib/api/meta/json-text.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { comparedFeaturesOf, startSkedia } from '../servers.ts'
import { SequencePlayer } from './player.ts'
import { type SequenceDifference, outcomeValuesAt } from './search.ts'
import { sequenceTargetOf } from './targets.ts'

const lines = readFileSync('test/upstream/sequences/recorded.jsonl', 'utf8').trimEnd().split('\n')

void t.test('each recorded sequence ends as it does on kube-apiserver', async (t) => {
  const players = new Map<SupportedVersion | undefined, SequencePlayer>()
  const playerFor = async (version: SupportedVersion | undefined) => {
    const known = players.get(version)
    if (known) return known
    const { minor } = comparedFeaturesOf(latestVersion)
    const server = await startSkedia(
      version ? { ...comparedFeaturesOf(version), minor } : comparedFeaturesOf('1.33', true),
    )
    t.teardown(() => server[Symbol.asyncDispose]())
    const player = new SequencePlayer(server)
    players.set(version, player)
    return player
  }
  for (const [index, line] of lines.entries()) {
    const recorded = trusted<SequenceDifference>(parseJsonText(line))
    const player = await playerFor(
      recorded.version ?? (sequenceTargetOf(recorded.subject).since && latestVersion),
    )
    const last = (await player.play(recorded)).at(-1)
    t.strictSame(
      outcomeValuesAt(last, Object.keys(recorded.upstream)),
      recorded.upstream,
      `line ${index + 1}`,
    )
    if (!('code' in recorded.upstream)) t.match(last?.observation['code'], /^2/, `line ${index + 1} succeeds`)
  }
})
