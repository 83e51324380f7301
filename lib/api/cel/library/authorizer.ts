/**
 * The `authorizer` variable, which runs authorization checks from CEL.
 *
 * An expression builds the request attributes with chained calls, and `check` passes them to a callback.
 * Evaluation is synchronous, so the callback must either return a decision or throw. The caller can then
 * fetch the decision and evaluate again, which repeats the same checks.
 *
 * Source: k8s.io/apiserver pkg/cel/library/authz.go.
 */
import { dns1123LabelProblems, nameProblems } from '../../meta/names.ts'
import { CelError } from '../errors.ts'
import { memberFunction } from '../function-table.ts'
import type { Overload } from '../function-table.ts'
import { listCost, celSizeOf, traversal } from '../runtime-cost.ts'
import { opaque } from '../types.ts'
import type { CelType } from '../types.ts'
import { Opaque } from '../values.ts'
import type { CelValue } from '../values.ts'
import { contentOf, textArgument } from './arguments.ts'

/** The attributes of a check: a non-resource request if `path` is set, otherwise a resource request. */
export interface AccessCheck {
  /** Checks this service account instead of the requesting user. */
  readonly serviceAccount?: { readonly namespace: string; readonly name: string }
  readonly path?: string
  readonly group: string
  readonly resource: string
  readonly subresource: string
  readonly namespace: string
  readonly name: string
  readonly verb: string
}

export interface AccessDecision {
  readonly allowed: boolean
  readonly reason: string
  readonly error?: string
}

export type CheckAccess = (attributes: AccessCheck) => AccessDecision

class Check {
  readonly authorize: CheckAccess
  readonly attributes: AccessCheck
  constructor(authorize: CheckAccess, attributes: AccessCheck) {
    this.authorize = authorize
    this.attributes = attributes
  }
}

class Decision {
  readonly result: AccessDecision
  constructor(result: AccessDecision) {
    this.result = result
  }
}

const authorizerType = 'kubernetes.authorization.Authorizer'
const pathCheck = 'kubernetes.authorization.PathCheck'
const groupCheck = 'kubernetes.authorization.GroupCheck'
const resourceCheckType = 'kubernetes.authorization.ResourceCheck'
const decision = 'kubernetes.authorization.Decision'

/** High enough to limit an expression to two checks. */
const checkCost = 350_000

/** A selector may have a requirement for every two characters, and each costs 50. */
function selectorCost(length: number): number {
  return listCost + traversal(length) + 50 * Math.ceil(length / 2)
}

const anything: AccessCheck = {
  group: '',
  resource: '',
  subresource: '',
  namespace: '',
  name: '',
  verb: '',
}

/** The type of `authorizer`. `requestResource` is a check prefilled from the admission request. */
export const authorizerVariable: CelType = opaque(
  authorizerType,
  new Map([['requestResource', opaque(resourceCheckType)]]),
)

/** The value of `authorizer`. `request` supplies the attributes for `requestResource`. */
export function authorizerValue(authorize: CheckAccess, request: Partial<AccessCheck> = {}): CelValue {
  const requested = new Opaque(resourceCheckType, '', new Check(authorize, { ...anything, ...request }))
  return new Opaque(authorizerType, '', new Check(authorize, anything), {
    fields: new Map([['requestResource', requested]]),
  })
}

interface Step {
  readonly on: string
  readonly resultType: string
  readonly change: (text: string) => Partial<AccessCheck>
}

function notEmpty(name: string, text: string): string {
  if (text.trim() === '') throw new CelError(`${name} must not be empty`)
  return text
}

const steps: readonly (readonly [string, Step])[] = [
  [
    'path',
    { on: authorizerType, resultType: pathCheck, change: (text) => ({ path: notEmpty('path', text) }) },
  ],
  ['group', { on: authorizerType, resultType: groupCheck, change: (group) => ({ group }) }],
  [
    'resource',
    {
      on: groupCheck,
      resultType: resourceCheckType,
      change: (text) => ({ resource: notEmpty('resource', text) }),
    },
  ],
  [
    'subresource',
    { on: resourceCheckType, resultType: resourceCheckType, change: (subresource) => ({ subresource }) },
  ],
  [
    'namespace',
    { on: resourceCheckType, resultType: resourceCheckType, change: (namespace) => ({ namespace }) },
  ],
  ['name', { on: resourceCheckType, resultType: resourceCheckType, change: (name) => ({ name }) }],
  // As upstream, RBAC ignores selectors, so they cannot affect the decision.
  ['fieldSelector', { on: resourceCheckType, resultType: resourceCheckType, change: () => ({}) }],
  ['labelSelector', { on: resourceCheckType, resultType: resourceCheckType, change: () => ({}) }],
]

function next(value: CelValue | undefined, type: string, change: Partial<AccessCheck>): Opaque {
  const { authorize, attributes } = contentOf(value, Check)
  const changed = { ...attributes, ...change }
  return new Opaque(type, JSON.stringify(changed), new Check(authorize, changed))
}

function serviceAccount(value: CelValue | undefined, namespace: string, name: string): Opaque {
  const nameIssue = nameProblems('subdomain', name)[0]
  if (nameIssue !== undefined) throw new CelError(`Invalid service account name: ${nameIssue}`)
  const namespaceIssue = dns1123LabelProblems(namespace)[0]
  if (namespaceIssue !== undefined) throw new CelError(`Invalid service account namespace: ${namespaceIssue}`)
  return next(value, authorizerType, { serviceAccount: { namespace, name } })
}

const decisionFunctions: readonly Overload[] = [
  memberFunction('allowed', {
    parameters: decision,
    result: 'bool',
    run: (value) => contentOf(value, Decision).result.allowed,
  }),
  memberFunction('reason', {
    parameters: decision,
    result: 'string',
    run: (value) => contentOf(value, Decision).result.reason,
  }),
  memberFunction('errored', {
    parameters: decision,
    result: 'bool',
    run: (value) => contentOf(value, Decision).result.error !== undefined,
  }),
  memberFunction('error', {
    parameters: decision,
    result: 'string',
    run: (value) => contentOf(value, Decision).result.error ?? '',
  }),
]

export const authorizerLibrary: readonly Overload[] = [
  ...steps.map(([name, { on, resultType, change }]) =>
    memberFunction(name, {
      parameters: `${on}, string`,
      result: resultType,
      run: (value, text) => next(value, resultType, change(textArgument(text))),
      cost: ([, text]) => (name.endsWith('Selector') ? selectorCost(celSizeOf(text)) : 1),
    }),
  ),
  memberFunction('serviceAccount', {
    parameters: `${authorizerType}, string, string`,
    result: authorizerType,
    run: (value, namespace, name) => serviceAccount(value, textArgument(namespace), textArgument(name)),
  }),
  ...[pathCheck, resourceCheckType].map((type) =>
    memberFunction('check', {
      parameters: `${type}, string`,
      result: decision,
      run: (value, verb) => {
        const { authorize, attributes } = contentOf(value, Check)
        return new Opaque(decision, '', new Decision(authorize({ ...attributes, verb: textArgument(verb) })))
      },
      cost: () => checkCost,
    }),
  ),
  ...decisionFunctions,
]
