import { readFileSync } from 'node:fs'
import t from 'tap'
import { encodeForStore, StoredObject } from '../../apiserver/storage/stored-object.ts'
import { latestVersion, oldestVersion } from '../../lib/api/features.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { withSpecAndStatus } from '../../lib/api/meta/spec-and-status.ts'
import { parseWatchLine } from '../../lib/client/watch-stream.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { renderPersistedTypes, typeNamesIn } from '../../tools/api-schema/persisted-types.ts'
import { guaranteed, missingFields, requiredFieldRule, sendSparse } from './persisted-types.ts'
import { comparedFeaturesOf, startSkedia } from './servers.ts'
import { baseObjectsOf, objectTopics } from './subjects.ts'

t.setTimeout(300_000)

t.test('the generated types are up to date', async (t) => {
  const compact = (text: string) => text.replace(/[\s,]/g, '')
  const rendered = renderPersistedTypes(typeNamesIn(readFileSync('lib/api/types.ts', 'utf8')))
  const saved = readFileSync('lib/api/generated/persisted.ts', 'utf8')
  t.ok(compact(saved).endsWith(compact(rendered)), 'otherwise run npm run generate:api')
})

t.test('the check notices a missing field at any depth', async (t) => {
  const pod = { spec: { containers: [{ ports: [{}] }] } }
  const type = { kind: 'struct', name: pods.definition } as const
  const lacking = missingFields(pod, type, guaranteed)
  for (const field of ['Pod.status', 'PodSpec.restartPolicy', 'ContainerPort.protocol'])
    t.ok(lacking.includes(field), field)
  t.same(missingFields(pod, type, requiredFieldRule), ['Container.name', 'ContainerPort.containerPort'])
})

t.test('an object that an earlier release stored without its spec or status is read with them', async (t) => {
  const sparse = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } }
  const complete = { ...sparse, metadata: { name: 'n1', resourceVersion: '7' }, spec: {}, status: {} }
  t.strictSame(new StoredObject('/registry/minions/n1', 7, encodeForStore(sparse)).object(), complete)
  const line = JSON.stringify({ type: 'ADDED', object: { ...sparse, metadata: complete.metadata } })
  t.strictSame(parseWatchLine(line), { type: 'ADDED', object: complete })
  const custom = { ...sparse, apiVersion: 'example.com/v1' }
  t.equal(withSpecAndStatus(custom), custom, 'a custom kind of the same name is left alone')
})

for (const version of [oldestVersion, latestVersion])
  t.test(
    `whatever the apiserver accepts as ${version} has its guaranteed and required fields`,
    { timeout: 300_000 },
    async (t) => {
      for (const topic of objectTopics()) {
        await using server = await startSkedia(comparedFeaturesOf(version))
        for (const subject of baseObjectsOf(topic, version)) {
          const { accepted, missing } = await sendSparse(
            server.send,
            subject,
            [guaranteed, requiredFieldRule],
            runs(5),
          )
          t.ok(accepted > 0, `${subject.name} is accepted`)
          t.same([...missing], [], subject.name)
        }
      }
    },
  )
