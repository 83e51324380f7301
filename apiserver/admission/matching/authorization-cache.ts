/**
 * Supports the `authorizer` variable in CEL. Evaluation is synchronous but authorization is not, so an
 * uncached check aborts the evaluation, which restarts once the decision is cached. This terminates because
 * expressions are deterministic and the cost limit allows two checks per expression.
 */
import type { AccessDecision, AccessCheck, CheckAccess } from '../../../lib/api/cel/library/authorizer.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { serviceAccountUserName, type User } from '../../authn/user.ts'
import type { Authorizer } from '../../authz/authorizer.ts'

class PendingCheck extends Error {
  readonly check: AccessCheck
  constructor(check: AccessCheck) {
    super('the authorization decision is not available yet')
    this.check = check
  }
}

function subjectOf(check: AccessCheck, user: User): User {
  if (check.serviceAccount === undefined) return user
  const { namespace, name } = check.serviceAccount
  const groups = ['system:serviceaccounts', `system:serviceaccounts:${namespace}`, 'system:authenticated']
  return { name: serviceAccountUserName(namespace, name), uid: '', groups, extra: {} }
}

/** Caches the authorization decisions for the expressions of one request. */
export class AuthorizationCache {
  readonly #authorizer: Authorizer
  readonly #user: User
  readonly #decisions = new Map<string, AccessDecision>()

  constructor(authorizer: Authorizer, user: User) {
    this.#authorizer = authorizer
    this.#user = user
  }

  readonly checkAccess: CheckAccess = (check) => {
    const decision = this.#decisions.get(JSON.stringify(check))
    if (decision === undefined) throw new PendingCheck(check)
    return decision
  }

  /** Reruns `evaluate` until every decision that it needs is cached. */
  async settle<T>(evaluate: () => T): Promise<T> {
    for (;;) {
      try {
        return evaluate()
      } catch (error) {
        if (!(error instanceof PendingCheck)) throw error
        this.#decisions.set(JSON.stringify(error.check), await this.#authorize(error.check))
      }
    }
  }

  async #authorize(check: AccessCheck): Promise<AccessDecision> {
    const { path, serviceAccount: _, ...resource } = check
    try {
      return await this.#authorizer.authorize({
        ...resource,
        user: subjectOf(check, this.#user),
        version: '*',
        isResource: path === undefined,
        path: path ?? '',
      })
    } catch (error) {
      return { allowed: false, reason: '', error: messageOf(error) }
    }
  }
}
