/**
 * Admission: after authorization, before the registry. Mutating plugins give changed objects in a fixed
 * order, validating ones refuse. Nothing here may write, except through what the registry offers.
 * Order: upstream's `kubeapiserver/options/plugins.go`.
 */
import type { CostListener, Kind, KubeObject } from '../../api/kind.ts'
import type { JsonObject } from '../../api/meta/json.ts'
import type { User } from '../authn/user.ts'

export type Operation = 'CREATE' | 'UPDATE' | 'DELETE' | 'CONNECT'

/** What a plugin is asked about. */
export interface Attributes {
  readonly operation: Operation
  readonly kind: Kind
  /** '' for the object itself. */
  readonly subresource: string
  readonly namespace: string
  /** '' while a name is still to be generated. */
  readonly name: string
  readonly user: User
  readonly dryRun: boolean
  /** The object as it is to be; undefined for DELETE. */
  readonly object: KubeObject | undefined
  /** The object as it is; undefined for CREATE. */
  readonly oldObject: KubeObject | undefined
  readonly fieldManager?: string
  /** Of a DELETE: the fields of its DeleteOptions. */
  readonly deleteOptions?: JsonObject
  /** Hears what expressions about the request cost. */
  readonly onCost?: CostListener | undefined
  /** Texts for the client's `Warning` headers are added here. */
  readonly warnings?: string[]
  /** What the audit log will say of the request; absent: nothing is written down. */
  readonly annotations?: Record<string, string> | undefined
  /** What the mutating plugins of one request tell one another; the chain sets it. */
  readonly rounds?: MutationRounds
}

/**
 * Mutating plugins run once, and once more after a webhook has changed the object: what the built-in ones see
 * to has to hold for what the webhook added.
 */
export class MutationRounds {
  #isAsked = false
  /** What a plugin remembers between the rounds, by its name. */
  readonly memory = new Map<string, unknown>()

  /** Called by a plugin after whose change the others should look again. */
  askForAnother(): void {
    this.#isAsked = true
  }

  get isAnotherAsked(): boolean {
    return this.#isAsked
  }
}

export interface AdmissionPlugin {
  readonly name: string
  /** The object, changed or not. Only called with an object. @throws ApiError to refuse */
  readonly mutate?: (attributes: Attributes, object: KubeObject) => Promise<KubeObject>
  /** @throws ApiError to refuse */
  readonly validate?: (attributes: Attributes) => Promise<void>
}

/** The chain as the registry sees it. */
export interface Admission {
  mutate(attributes: Attributes): Promise<KubeObject | undefined>
  validate(attributes: Attributes): Promise<void>
}

/** Starts timing a pass over the plugins. The result is called after each plugin. */
export type PluginTimer = (
  type: 'admit' | 'validate',
  operation: Operation,
) => (name: string, isRejected: boolean) => void

/** Runs plugins in order. */
export function admissionChain(plugins: readonly AdmissionPlugin[], timer?: PluginTimer): Admission {
  const round = async (first: Attributes): Promise<KubeObject | undefined> => {
    const lap = timer?.('admit', first.operation)
    let attributes = first
    for (const { name, mutate } of plugins) {
      if (!attributes.object || !mutate) continue
      try {
        const object = await mutate(attributes, attributes.object)
        if (object !== attributes.object) attributes = { ...attributes, object }
      } catch (error) {
        lap?.(name, true)
        throw error
      }
      lap?.(name, false)
    }
    return attributes.object
  }
  return {
    async mutate(attributes) {
      const rounds = new MutationRounds()
      const object = await round({ ...attributes, rounds })
      return rounds.isAnotherAsked ? await round({ ...attributes, object, rounds }) : object
    },
    async validate(attributes) {
      const lap = timer?.('validate', attributes.operation)
      for (const { name, validate } of plugins) {
        if (!validate) continue
        try {
          await validate(attributes)
        } catch (error) {
          lap?.(name, true)
          throw error
        }
        lap?.(name, false)
      }
    },
  }
}

/** True for the object itself of a resource in the core group. */
export function isCore(attributes: Attributes, resource: string): boolean {
  const { kind } = attributes
  return kind.group === '' && kind.resource === resource
}
