/**
 * The admission plugin interface and chain. Admission runs after authorization and before an object is
 * persisted. Mutating plugins return a modified object, and validating plugins can reject it. The order
 * follows upstream's `kubeapiserver/options/plugins.go`.
 */
import type { TermId } from '../../lib/api/coordination/leader-term.ts'
import type { CostListener, Kind, KubeObject, Resource } from '../../lib/api/kind.ts'
import type { JsonObject } from '../../lib/api/meta/json.ts'
import type { User } from '../authn/user.ts'
import type { Parents } from '../storage/parents.ts'

export type AdmissionOperation = 'CREATE' | 'UPDATE' | 'DELETE' | 'CONNECT'

/** The request being admitted. */
export interface Attributes<T = KubeObject> {
  readonly operation: AdmissionOperation
  readonly kind: Kind
  /** '' for the main resource. */
  readonly subresource: string
  readonly namespace: string
  /** '' if the name has not been generated yet. */
  readonly name: string
  readonly user: User
  readonly dryRun: boolean
  /** Undefined for DELETE. */
  readonly object: T | undefined
  /** Undefined for CREATE. */
  readonly oldObject: T | undefined
  readonly fieldManager?: string
  /** The verb that was authorized, such as `patch`. Undefined for the apiserver's own writes. */
  readonly verb?: string | undefined
  /** Set only for DELETE. */
  readonly deleteOptions?: JsonObject
  /** Receives the cost of the CEL expressions evaluated for this request. */
  readonly onCost?: CostListener | undefined
  /** The term of the leader that sent the request. A plugin's own writes must be conditional on it too. */
  readonly term?: TermId | undefined
  /** A plugin adds the objects, such as the namespace, that must still admit the write when it commits. */
  readonly parents?: Parents | undefined
  /** Plugins append messages here to send them as `Warning` headers. */
  readonly warnings?: string[]
  /** Audit annotations. Undefined if the request is not audited. */
  readonly annotations?: Record<string, string> | undefined
  /** Reinvocation state, set by the chain. */
  readonly rounds?: MutationRounds
}

/**
 * Tracks reinvocation. If a webhook modifies the object, the mutating plugins run a second time so that the
 * built-in plugins also process the webhook's changes.
 */
export class MutationRounds {
  #isRequested = false
  /** State kept between rounds, keyed by plugin name. */
  readonly memory = new Map<string, unknown>()

  /** Requests a second round. A plugin calls this after modifying the object. */
  requestReinvocation(): void {
    this.#isRequested = true
  }

  get isAnotherRequested(): boolean {
    return this.#isRequested
  }
}

export interface AdmissionPlugin {
  readonly name: string
  /** Called only if the request has an object. @throws ApiError to reject the request */
  readonly mutate?: (attributes: Attributes, object: KubeObject) => Promise<KubeObject>
  /** @throws ApiError to reject the request */
  readonly validate?: (attributes: Attributes) => Promise<void>
}

/** The interface through which the registry calls the chain. */
export interface Admission {
  mutate(attributes: Attributes): Promise<KubeObject | undefined>
  validate(attributes: Attributes): Promise<void>
}

/** Starts timing one run of the plugins. Call the returned function after each plugin. */
export type PluginTimer = (
  type: 'admit' | 'validate',
  operation: AdmissionOperation,
) => (name: string, isRejected: boolean) => void

/** Runs plugins in order. */
export function admissionChain(plugins: readonly AdmissionPlugin[], timer?: PluginTimer): Admission {
  const round = async (first: Attributes): Promise<KubeObject | undefined> => {
    const recordDuration = timer?.('admit', first.operation)
    let attributes = first
    for (const { name, mutate } of plugins) {
      if (!attributes.object || !mutate) continue
      try {
        const object = await mutate(attributes, attributes.object)
        if (object !== attributes.object) attributes = { ...attributes, object }
      } catch (error) {
        recordDuration?.(name, true)
        throw error
      }
      recordDuration?.(name, false)
    }
    return attributes.object
  }
  return {
    async mutate(attributes) {
      const rounds = new MutationRounds()
      const object = await round({ ...attributes, rounds })
      return rounds.isAnotherRequested ? await round({ ...attributes, object, rounds }) : object
    },
    async validate(attributes) {
      const recordDuration = timer?.('validate', attributes.operation)
      for (const { name, validate } of plugins) {
        if (!validate) continue
        try {
          await validate(attributes)
        } catch (error) {
          recordDuration?.(name, true)
          throw error
        }
        recordDuration?.(name, false)
      }
    },
  }
}

/** Whether the request targets one of these kinds, in any version, and not a subresource. */
export function isRequestFor<T>(
  attributes: Attributes,
  ...kinds: readonly Resource<T>[]
): attributes is Attributes<T & KubeObject> {
  const { kind, subresource } = attributes
  return subresource === '' && kinds.some((one) => one.group === kind.group && one.resource === kind.resource)
}

/** Whether the request targets this core-group resource or one of its subresources. */
export function isCore(attributes: Attributes, resource: string): boolean {
  const { kind } = attributes
  return kind.group === '' && kind.resource === resource
}
