/** Replays the shrunk sequences on which Skedia once differed from kube-apiserver. */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { latestVersion } from '../../api/features.ts'
import { parseJsonText } from '../../api/meta/json-text.ts'
import { trusted } from '../../api/meta/json.ts'
import { featuresOf, startSkedia } from '../upstream/servers.ts'
import { Player } from './player.ts'
import { type Difference, valuesAt } from './search.ts'
import { targetOf } from './targets.ts'

const lines = readFileSync('harness/differential/recorded.jsonl', 'utf8').trimEnd().split('\n')

void t.test('each recorded sequence ends as it does on kube-apiserver', async (t) => {
  await using server = await startSkedia(featuresOf('1.33', true))
  await using latest = await startSkedia(featuresOf(latestVersion))
  const players = { oldest: new Player(server), latest: new Player(latest) }
  for (const [index, line] of lines.entries()) {
    const recorded = trusted<Difference>(parseJsonText(line))
    const player = targetOf(recorded.subject).since ? players.latest : players.oldest
    const last = (await player.play(recorded)).at(-1)
    t.strictSame(valuesAt(last, Object.keys(recorded.upstream)), recorded.upstream, `line ${index + 1}`)
    if (!('code' in recorded.upstream)) t.match(last?.observation['code'], /^2/, `line ${index + 1} succeeds`)
  }
})
