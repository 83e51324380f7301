/** Generates runs of the playground, with every kind of action. */
import * as fc from 'fast-check'
import { processActions, memberActions } from '../../../cluster/dashboard/protocol.ts'
import { fieldsOfKind } from '../../../lib/faults/fault.ts'
import { version } from '../../../lib/platform/version.ts'
import { offeredKinds, possibleTargets } from '../fault-choices.ts'
import { openingActions, sampleManifests } from '../manifests.ts'
import { type ClusterSetup, parseVisitorAction, type SavedRun, type TimedAction } from '../script.ts'
import { Session } from '../session.ts'

export type GeneratedRun = ClusterSetup & Pick<SavedRun, 'actions' | 'endUs'>

export const web = { apiVersion: 'apps/v1', kind: 'Deployment', namespace: 'default', name: 'web' }

/** These take the paths in which engines differ most: CEL, regular expressions, time zones and Unicode. */
const unusualManifest = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: boats.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { plural: boats, kind: Boat }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties: { name: { type: string, pattern: '^.+$' }, length: { type: number } }
              x-kubernetes-validations: [{ rule: "self.length > 1.5 && self.name.matches('^Σ')" }]
---
{ apiVersion: example.com/v1, kind: Boat, metadata: { name: raft }, spec: { name: Σχεδία ⛵, length: 2.5e0 } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: key }, stringData: { key: "ünï" } }
---
{ apiVersion: v1, kind: Service, metadata: { name: web }, spec: { selector: { app: web }, ports: [{ port: 80 }] } }
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: tick }
spec:
  schedule: '* * * * *'
  timeZone: Europe/Athens
  jobTemplate: { spec: { template: { spec: { restartPolicy: Never, containers: [{ name: c, image: busybox }] } } } }
`

export function generatedPlans(machines: 3 | 5, actionCount: number): fc.Arbitrary<GeneratedRun> {
  const timed = fc.tuple(fc.integer({ min: 0, max: 800_000 }), actionsOn(machines))
  return fc
    .tuple(fc.nat(), fc.array(timed, { minLength: actionCount, maxLength: actionCount }))
    .map(([seed, list]) => {
      const actions: TimedAction[] = [
        ...openingActions(machines),
        { atUs: 500_000, type: 'apply', yaml: unusualManifest },
      ]
      let atUs = 1_000_000
      for (const [gapUs, action] of list) {
        atUs += gapUs
        actions.push({ atUs, ...parseVisitorAction(action, machines) })
      }
      actions.push({ atUs: atUs + 1_000_000, type: 'command', command: { action: 'heal-all' } })
      return { seed, machines, actions, endUs: atUs + 4_000_000 }
    })
}

/** Runs the plan in one piece, without looking at it. @throws Error if the cluster fails */
export async function runPlan(plan: GeneratedRun): Promise<SavedRun> {
  const session = new Session(plan)
  session.start()
  const { traceHash, failure } = await session.advance({ untilUs: plan.endUs, actions: plan.actions })
  if (failure !== undefined) throw new Error(failure)
  return { playground: 1, release: version, ...plan, traceHash }
}

function actionsOn(machines: number): fc.Arbitrary<unknown> {
  const faults = fc.constantFrom(...offeredKinds).chain((kind) => {
    const target = fc.constantFrom(...possibleTargets(kind, machines))
    const fields = Object.entries(fieldsOfKind(kind)).map(([name, { samples }]) => [
      name,
      name === 'to' ? target : fc.constantFrom(...samples),
    ])
    return fc.record({ kind: fc.constant(kind), target, ...Object.fromEntries(fields) })
  })
  const command = fc.record({
    action: fc.constantFrom(...processActions, ...memberActions, 'heal-all', 'cut-link', 'heal-link'),
    target: fc.constantFrom(...possibleTargets('kill', machines)),
    peer: fc.constantFrom(...possibleTargets('cut', machines)),
  })
  return fc.oneof(
    { weight: 5, arbitrary: faults.map((fault) => ({ type: 'fault', fault })) },
    { weight: 2, arbitrary: command.map((one) => ({ type: 'command', command: one })) },
    fc.integer({ min: 2, max: 8 }).map((id) => ({ type: 'end-fault', id })),
    fc.constantFrom(...Object.values(sampleManifests), 'a: [').map((yaml) => ({ type: 'apply', yaml })),
    fc
      .integer({ min: -1, max: 8 })
      .map((replicas) =>
        replicas === 8 ? { type: 'delete', object: web } : { type: 'scale', object: web, replicas },
      ),
  )
}
