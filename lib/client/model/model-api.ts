/**
 * A model of the Kubernetes API whose state is the log of objects. It applies `write-model.ts`, and the
 * admission that controllers and the scheduler depend on. It has no authorization or managed fields.
 * `model-api.test.ts` compares its results with the real apiserver's, and `model-faults.test.ts` compares its
 * failures.
 */
import { namespaces } from '../../api/core/namespace.ts'
import { isPodReady } from '../../api/core/pod-conditions.ts'
import { pods } from '../../api/core/pod.ts'
import { chargeQuota } from '../../api/core/quota/quota.ts'
import { resourceQuotas } from '../../api/core/resource-quota.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import { asKind } from '../../api/meta/as-kind.ts'
import { deepClone, deepEqual, trusted, valueAt } from '../../api/meta/json.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import { generateName } from '../../api/meta/names.ts'
import {
  formatSelector,
  labelSelectorFrom,
  matchesLabels,
  selectorFromLabels,
} from '../../api/meta/selector.ts'
import {
  expired,
  forbidden,
  namespaceTerminating,
  notFound,
  success,
  tooManyRequests,
} from '../../api/meta/status.ts'
import { formatApiTime } from '../../api/meta/time.ts'
import { podDisruptionBudgets } from '../../api/policy/pod-disruption-budget.ts'
import { priorityClasses } from '../../api/scheduling/priority-class.ts'
import type { LabelSelector, Pod } from '../../api/types.ts'
import type { Platform } from '../../platform/platform.ts'
import { uuid } from '../../platform/random.ts'
import { type ApiObject, keyOf, type ListOptions, type ListResult, objectKey } from '../index.ts'
import type { Collection, ApiWrite } from './api-backend.ts'
import { driverResponse } from './model-driver.ts'
import { type ObjectLog, type LoggedObject } from './object-log.ts'
import { ModelSelection } from './read-model.ts'
import { effectOf, singleWritesOf } from './write-model.ts'

const systemNamespaces = ['default', 'kube-system', 'kube-public', 'kube-node-lease']
const toleratedTaints = ['node.kubernetes.io/not-ready', 'node.kubernetes.io/unreachable']

export class ModelApi {
  readonly objects: ObjectLog
  /** Watches and later pages from before this revision fail with 410. */
  compactRevision = 0
  readonly #platform: Pick<Platform, 'clock' | 'random'>
  #addressCount = 1

  constructor(platform: Pick<Platform, 'clock' | 'random'>, objects: ObjectLog) {
    this.objects = objects
    this.#platform = platform
    for (const name of systemNamespaces) {
      const request = {
        kind: anyKind(namespaces),
        namespace: undefined,
        verb: 'create',
        name,
        subresource: '',
        options: {},
      } as const
      const body = { apiVersion: 'v1', kind: 'Namespace', metadata: { name } }
      this.write({
        ...request,
        body,
        origin: { author: 'apiserver', process: 'apiserver' },
        outcome: 'succeeded',
      })
    }
  }

  /** @throws ApiError */
  get(
    { kind, namespace }: Collection,
    name: string,
    { subresource, revision = this.objects.revision }: { subresource?: string; revision?: number } = {},
  ): unknown {
    const [object] = this.objects.states(kind, objectKey(namespace, name), revision, revision)
    if (!object) throw notFound(kind, name)
    return subresource === 'scale' ? scaleOf(kind, object) : object
  }

  /** @throws ApiError */
  list(collection: Collection, options: ListOptions, revision: number): ListResult<KubeObject> {
    const [token = String(revision), after = ''] = options.continue?.split(' ') ?? []
    if (Number(token) < this.compactRevision) throw expired('the continue token is too old')
    const rest = new ModelSelection(this.objects, collection, options)
      .listAt(Number(token))
      .filter((object) => keyOf(object) > after)
    const items = rest.slice(0, options.limit || undefined)
    const last = items.at(-1)
    return {
      resourceVersion: token,
      items,
      continue: last && last !== rest.at(-1) ? `${token} ${keyOf(last)}` : undefined,
    }
  }

  /** @throws ApiError */
  write(write: ApiWrite): unknown {
    const { kind, verb, subresource, options } = write
    if (kind.kind === 'SubjectAccessReview') return { status: { allowed: true } }
    if (subresource === 'storage') return driverResponse(write)
    if (kind.isAction) return write.body
    const { objects } = this
    if (subresource === 'eviction') this.#chargeBudget(write)
    const names =
      verb === 'deletecollection'
        ? new ModelSelection(objects, write, options).listAt(Infinity).map(({ metadata }) => metadata.name)
        : [write.name]
    const [result] = names
      .flatMap((name) => singleWritesOf(write, name))
      .map((step) => this.#apply(step, write))
    if (result && subresource === 'scale') return scaleOf(kind, result)
    return verb === 'create' && subresource !== '' ? success() : result
  }

  #apply(step: ApiWrite, cause: ApiWrite): KubeObject {
    const { clock, random } = this.#platform
    const { kind, namespace, body } = step
    const name = step.name || generateName(String(valueAt(body, ['metadata', 'generateName'])), random)
    const before = this.objects.get(kind, objectKey(namespace, name))
    const admit = (object: KubeObject): KubeObject => {
      const admitted = this.#admit(step, object)
      // A quota can refuse the creation of an object that already exists, but must not be charged for it.
      this.#chargeQuotas(before ? { ...step, options: { dryRun: true } } : step, admitted)
      return admitted
    }
    const { object, isRemoved, isMarkedFirst } = effectOf(step, before, {
      nowMs: clock.wallMs(),
      name,
      uid: before ? '' : uuid(random),
      admit,
    })
    if (step.options.dryRun) return object
    if (before && !isRemoved && deepEqual(object, before)) return before
    if (isMarkedFirst) this.#store(kind, object, object, [cause])
    return this.#store(kind, object, isRemoved ? undefined : object, [cause]) ?? object
  }

  #store(
    kind: Kind,
    named: ApiObject,
    object: KubeObject | undefined,
    causes: readonly ApiWrite[],
  ): LoggedObject | undefined {
    return this.objects.record(
      { kind, key: keyOf(named), revision: this.objects.revision + 1, causes },
      object,
    ).after
  }

  #admit({ kind, namespace, name }: ApiWrite, object: KubeObject): KubeObject {
    if (namespace === undefined) return object
    const home = this.objects.get(namespaces, namespace)
    if (!home) throw notFound(namespaces, namespace)
    if (home.metadata.deletionTimestamp) throw namespaceTerminating(kind, name, namespace)
    if (kind.kind === 'Pod') return this.#admitPod(asKind('Pod', object), name)
    if (kind.kind !== 'Service') return object
    const { spec } = asKind('Service', object)
    this.#addressCount += 1
    const clusterIP = spec?.clusterIP ?? `10.96.0.${this.#addressCount}`
    return {
      ...object,
      spec: {
        ...spec,
        clusterIP,
        clusterIPs: [clusterIP],
        ipFamilies: ['IPv4'],
        ipFamilyPolicy: 'SingleStack',
      },
    }
  }

  #admitPod(pod: Pod, name: string): KubeObject {
    const { tolerations = [], priorityClassName = '' } = pod.spec ?? {}
    const priority =
      priorityClassName === '' ? 0 : this.objects.get(priorityClasses, priorityClassName)?.value
    if (priority === undefined)
      throw forbidden(pods, name, `no PriorityClass with name ${priorityClassName} was found`)
    const added = toleratedTaints
      .filter(
        (key) =>
          !tolerations.some(
            (each) => (each.key || key) === key && (each.effect || 'NoExecute') === 'NoExecute',
          ),
      )
      .map((key) => ({ key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 300 }))
    return {
      ...pod,
      spec: {
        ...pod.spec,
        priority,
        preemptionPolicy:
          this.objects.get(priorityClasses, priorityClassName)?.preemptionPolicy ?? 'PreemptLowerPriority',
        tolerations: [...tolerations, ...added],
      },
    }
  }

  #chargeQuotas({ kind, namespace, name, options }: ApiWrite, object: KubeObject): void {
    for (const quota of namespace === undefined ? [] : this.objects.list(resourceQuotas, namespace)) {
      const result = chargeQuota(quota, { subject: kind, object, nowMs: this.#platform.clock.wallMs() })
      if (result.outcome === 'refused') throw forbidden(kind, name, result.message)
      if (result.outcome === 'charged' && !options.dryRun)
        this.#store(anyKind(resourceQuotas), quota, { ...quota, status: deepClone(result.status) }, [])
    }
  }

  #chargeBudget({ namespace, name }: ApiWrite): void {
    const pod = this.objects.get(pods, objectKey(namespace, name))
    if (pod?.status.phase !== 'Running' || pod.metadata.deletionTimestamp) return
    const budget = this.objects
      .list(podDisruptionBudgets, namespace)
      .find(({ spec }) => matchesLabels(labelSelectorFrom(spec.selector), pod.metadata.labels))
    if (!budget) return
    const {
      currentHealthy,
      desiredHealthy,
      disruptionsAllowed,
      observedGeneration = 0,
      disruptedPods,
    } = budget.status
    if (!isPodReady(pod) && desiredHealthy > 0 && currentHealthy >= desiredHealthy) return
    const retryAfterSeconds = observedGeneration < (budget.metadata.generation ?? 0) ? 10 : undefined
    if (disruptionsAllowed <= 0 || retryAfterSeconds)
      throw tooManyRequests(
        retryAfterSeconds,
        "Cannot evict pod as it would violate the pod's disruption budget.",
      )
    const charged = {
      disruptionsAllowed: disruptionsAllowed - 1,
      disruptedPods: { ...disruptedPods, [name]: formatApiTime(this.#platform.clock.wallMs()) },
    }
    this.#store(
      anyKind(podDisruptionBudgets),
      budget,
      { ...budget, status: { ...budget.status, ...charged } },
      [],
    )
  }
}

function scaleOf({ scale, kind }: Kind, object: KubeObject): KubeObject {
  const { name, namespace, uid, resourceVersion, creationTimestamp } = object.metadata
  const given = valueAt(object, scale?.selector ?? [])
  const selector =
    kind === 'ReplicationController'
      ? selectorFromLabels(trusted(given))
      : labelSelectorFrom(trusted<LabelSelector>(given))
  return {
    apiVersion: 'autoscaling/v1',
    kind: 'Scale',
    metadata: { name, namespace, uid, resourceVersion, creationTimestamp },
    spec: { replicas: valueAt(object, scale?.specReplicas ?? []) },
    status: {
      replicas: valueAt(object, scale?.statusReplicas ?? []) ?? 0,
      selector: formatSelector(selector),
    },
  }
}
