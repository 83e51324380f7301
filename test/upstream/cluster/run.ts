/** One run of a scenario: performs each step, waits for the cluster to settle, and takes a snapshot. */
import type { KubeObject } from '../../../lib/api/kind.ts'
import type { JsonObject } from '../../../lib/api/meta/json.ts'
import { ApiError, isConflict } from '../../../lib/api/meta/status.ts'
import { unreachable } from '../../../lib/platform/assert.ts'
import { withFieldsSet } from '../../../harness/workloads/field-paths.ts'
import type { TestControlPlane } from './control-plane.ts'
import { Kubelets } from './kubelets.ts'
import { parseFields, resourceOf, scenarioSampleOf } from './manifests.ts'
import { parseStep, type UpstreamScenario, type ScriptStep } from './scenario.ts'
import type { ObjectScope } from './scope.ts'
import { absent, changes, type FieldSnapshot, type Transcript } from './transcript.ts'

/** Kubernetes' Job controller waits a second before it reacts, and so do its admission policies. */
const quietTicks = 5
/** Ends the wait for controllers that never come to rest. */
const ticksMax = 80
const attemptsMax = 10
const retriedKinds = [
  'Deployment',
  'ReplicaSet',
  'ReplicationController',
  'StatefulSet',
  'DaemonSet',
  'Job',
  'CronJob',
  'Service',
  'PodDisruptionBudget',
]

export class ClusterScenarioRun {
  readonly #plane: TestControlPlane
  readonly #scope: ObjectScope
  readonly #kubelets: Kubelets
  readonly #refusals: string[] = []
  #retryCount = 0

  constructor(plane: TestControlPlane, scope: ObjectScope) {
    this.#plane = plane
    this.#scope = scope
    this.#kubelets = new Kubelets(plane, scope)
  }

  async prepare(): Promise<void> {
    await this.#attempt('apply Namespace/~')
    await this.#attempt('apply Node/~a')
  }

  async play({ title, steps }: UpstreamScenario): Promise<Transcript> {
    await this.#settle()
    const start = this.#scope.snapshot()
    const snapshots: FieldSnapshot[] = []
    for (const [index, line] of steps.entries()) {
      const failure = await this.#attempt(line)
      // Take no snapshot before a `wait` step, because a timer is about to change the state.
      const isPrinted = !steps[index + 1]?.startsWith('wait')
      if (isPrinted) await this.#settle()
      const snapshot = new Map(isPrinted ? changes(start, this.#scope.snapshot()) : snapshots.at(-1))
      for (const [key, value] of snapshot) if (value === absent) snapshot.set(key, 'removed')
      if (failure) snapshot.set('step response.code', String(failure.code))
      snapshots.push(snapshot)
    }
    await this.#stopLoops()
    return { title, steps, snapshots }
  }

  /** Deletes what would keep Kubernetes' controllers writing while other scenarios run. */
  async #stopLoops(): Promise<void> {
    const consumers = this.#scope.list('ResourceClaim').length > 0 ? this.#scope.list('Pod') : []
    for (const { kind, metadata } of [...this.#scope.list('HorizontalPodAutoscaler'), ...consumers])
      await this.#attempt(`delete ${kind}/${metadata.name} gracePeriodSeconds: 0`)
  }

  async #settle(): Promise<void> {
    for (let ticks = 0, quiet = 0; quiet < quietTicks && ticks < ticksMax; ticks += 1) {
      const { changeCount } = this.#scope
      await this.#tick()
      quiet = this.#scope.changeCount === changeCount ? quiet + 1 : 0
    }
  }

  async #tick(): Promise<void> {
    await this.#plane.tick()
    await this.#kubelets.sync()
  }

  /** Returns the server's refusal, which is part of the transcript. */
  async #attempt(line: string): Promise<ApiError | undefined> {
    const text = this.#scope.expand(line).replace(/ref\((\w+)\/(.*?)\)/g, (_, kind, name) => {
      const { apiVersion } = scenarioSampleOf(resourceOf(kind), name, '')
      const uid = this.#scope.find(kind, name)?.metadata.uid ?? `${this.#scope.name}-${name}`
      return `apiVersion: ${apiVersion}, kind: ${kind}, name: ${name}, uid: ${uid}`
    })
    try {
      await this.#perform(parseStep(text))
      return undefined
    } catch (error) {
      if (error instanceof ApiError) return error
      throw error
    }
  }

  async #perform({ verb, target, rest }: ScriptStep): Promise<unknown> {
    switch (verb) {
      case 'apply':
        return this.#write(target, parseFields(rest), 'update')
      case 'status':
        return this.#write(target, parseFields(rest), 'updateStatus')
      case 'copy': {
        const { client, name } = this.#resolve(target)
        const original = await client.get(name)
        return client.create({ ...original, metadata: { name: rest, labels: original.metadata.labels } })
      }
      case 'delete': {
        const { client, name } = this.#resolve(target)
        return client.delete(name, { propagationPolicy: 'Background', ...parseFields(rest) })
      }
      case 'evict': {
        const { client, name } = this.#resolve(target)
        return client.createSubresource(name, 'eviction', {
          apiVersion: 'policy/v1',
          kind: 'Eviction',
          metadata: { name },
        })
      }
      case 'set': {
        const { client, name } = this.#resolve(target)
        return this.#kubelets.report(await client.get(name), rest)
      }
      case 'hold':
      case 'release':
        this.#scope.isHolding = verb === 'hold'
        return undefined
      case 'refuse':
        return this.#refuse(target, rest)
      case 'allow':
        return this.#allow()
      case 'wait': {
        const { clock } = this.#plane.platform
        const endMs = clock.monotonicMs() + Number(target) * 1000
        while (clock.monotonicMs() < endMs) await this.#tick()
        return undefined
      }
      default:
        return unreachable(verb)
    }
  }

  #resolve(target: string, newNamespace: unknown = this.#scope.name) {
    const [kind = '', pattern = ''] = target.split('/')
    const resource = resourceOf(kind)
    const known = this.#scope.find(kind, pattern)
    const { name = pattern, namespace = String(newNamespace) } = known?.metadata ?? {}
    const client = this.#plane.client.resource<KubeObject>(
      resource,
      resource.namespaced ? namespace : undefined,
    )
    return { resource, known, name, client }
  }

  async #write(target: string, fields: JsonObject, method: 'update' | 'updateStatus'): Promise<unknown> {
    const { resource, known, name, client } = this.#resolve(target, fields['metadata.namespace'])
    if (!known && method === 'update')
      return client.create(withFieldsSet(scenarioSampleOf(resource, name, this.#scope.name), fields))
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await client[method](withFieldsSet(await client.get(name), fields))
      } catch (error) {
        if (!isConflict(error) || attempt === attemptsMax) throw error
      }
    }
  }

  /** Binds the policy `refusal`, which denies the writes of controllers and of the scheduler. */
  async #refuse(operation: string, resource: string): Promise<void> {
    const target = `ValidatingAdmissionPolicyBinding/${this.#scope.name}-refusal-${this.#refusals.length}`
    const rule = {
      apiGroups: ['*'],
      apiVersions: ['*'],
      operations: [operation.toUpperCase()],
      resources: [resource],
    }
    // The binding's namespace selector does not apply to these.
    const isClusterScoped = /^(nodes|persistentvolumes|clusterroles)\b/.test(resource)
    this.#refusals.push(target)
    await this.#write(
      target,
      {
        'spec.policyName': 'refusal',
        'spec.matchResources.resourceRules': [
          { ...rule, scope: isClusterScoped || resource.startsWith('namespaces') ? '*' : 'Namespaced' },
        ],
        'spec.matchResources.objectSelector': isClusterScoped
          ? { matchLabels: { scenario: this.#scope.name } }
          : null,
      },
      'update',
    )
  }

  /** A controller's backoff may have grown to minutes, so a new label makes it try again now. */
  async #allow(): Promise<void> {
    for (const target of this.#refusals.splice(0)) await this.#attempt(`delete ${target}`)
    const targets = retriedKinds.flatMap((kind) => this.#scope.list(kind))
    await this.#settle()
    this.#retryCount += 1
    for (const {
      kind,
      metadata: { name },
    } of targets)
      if (this.#scope.find(kind, name))
        await this.#attempt(`apply ${kind}/${name} labels.retry: "${this.#retryCount}"`)
  }
}
