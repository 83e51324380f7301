import t from 'tap'
import { oldestVersion } from '../../lib/api/features.ts'
import { ownerOutcomes } from './owner-permissions.ts'
import { comparedFeaturesOf, startSkedia } from './servers.ts'
import { readOutcomes } from './subjects.ts'

void t.test('owner references need the same permissions as in kube-apiserver', async (t) => {
  await using server = await startSkedia(comparedFeaturesOf(oldestVersion))
  t.same(
    Object.fromEntries(await ownerOutcomes(server)),
    Object.fromEntries(readOutcomes('owners', oldestVersion)),
  )
})
