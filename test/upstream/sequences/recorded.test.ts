/** Replays the shrunk sequences on which Skedia once differed from kube-apiserver. */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { type KubernetesVersion, latestVersion } from '../../../lib/api/features.ts'
import { parseJsonText } from '../../../lib/api/meta/json-text.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { featuresOf, startSkedia } from '../servers.ts'
import { Player } from './player.ts'
import { type Difference, valuesAt } from './search.ts'
import { targetOf } from './targets.ts'

const lines = readFileSync('test/upstream/sequences/recorded.jsonl', 'utf8').trimEnd().split('\n')

void t.test('each recorded sequence ends as it does on kube-apiserver', async (t) => {
  const players = new Map<KubernetesVersion | undefined, Player>()
  const playerFor = async (version: KubernetesVersion | undefined) => {
    const known = players.get(version)
    if (known) return known
    const { minor } = featuresOf(latestVersion)
    const server = await startSkedia(version ? { ...featuresOf(version), minor } : featuresOf('1.33', true))
    t.teardown(() => server[Symbol.asyncDispose]())
    const player = new Player(server)
    players.set(version, player)
    return player
  }
  for (const [index, line] of lines.entries()) {
    const recorded = trusted<Difference>(parseJsonText(line))
    const player = await playerFor(recorded.version ?? (targetOf(recorded.subject).since && latestVersion))
    const last = (await player.play(recorded)).at(-1)
    t.strictSame(valuesAt(last, Object.keys(recorded.upstream)), recorded.upstream, `line ${index + 1}`)
    if (!('code' in recorded.upstream)) t.match(last?.observation['code'], /^2/, `line ${index + 1} succeeds`)
  }
})
