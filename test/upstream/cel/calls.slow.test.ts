import { readFileSync } from 'node:fs'
import t from 'tap'
import { kubernetesVersions } from '../../../lib/api/features.ts'
import { comparedFeaturesOf, startSkedia } from '../servers.ts'
import { acceptedCalls } from './calls.ts'

const ordered = '[bool] [int] [uint] [double] [string] [bytes] [timestamp] [duration]'
const lists = `${ordered} [type] [[int]] [optional]`

/**
 * Not recorded, but read in k8s.io/apiserver v0.35.0 and v0.36.0 (pkg/cel/environment/base.go): they add only
 * version 3 of the list library of cel-go v0.26.0 (ext/lists.go).
 */
const since135 = [
  'object.sortBy(x, x)',
  `_.distinct()\t${lists}`,
  '_.flatten()\t[[int]]',
  `_.flatten(_)\t${lists}\tint`,
  'lists.range(_)\tint',
  `_.reverse()\t${lists}`,
  `_.slice(_, _)\t${lists}\tint\tint`,
  `_.sort()\t${ordered}`,
]

const recorded = (version: string) =>
  readFileSync(`test/upstream/cel/${version}.tsv`, 'utf8').trim().split('\n')

for (const version of kubernetesVersions)
  void t.test(`a new expression can make the same calls as in Kubernetes ${version}`, async (t) => {
    await using server = await startSkedia(comparedFeaturesOf(version))
    const expected = version <= '1.34' ? recorded(version) : [...recorded('1.34'), ...since135]
    t.same((await acceptedCalls(server.send)).toSorted(), expected.toSorted())
  })
