/**
 * Supports the `authorizer` variable in CEL. Evaluation is synchronous but authorization is not, so an
 * uncached check aborts the evaluation, which restarts once the decision is cached. This terminates because
 * expressions are deterministic and the cost limit allows two checks per expression.
 */
import type { AccessAnswer, AccessQuestion, AskAccess } from '../../../api/cel/library/authorizer.ts'
import { messageOf } from '../../../platform/assert.ts'
import { serviceAccountUserName, type User } from '../../authn/user.ts'
import type { Authorizer } from '../../authz/authorizer.ts'

class Unanswered extends Error {
  readonly question: AccessQuestion
  constructor(question: AccessQuestion) {
    super('the authorization decision is not available yet')
    this.question = question
  }
}

function subjectOf(question: AccessQuestion, user: User): User {
  if (question.serviceAccount === undefined) return user
  const { namespace, name } = question.serviceAccount
  const groups = ['system:serviceaccounts', `system:serviceaccounts:${namespace}`, 'system:authenticated']
  return { name: serviceAccountUserName(namespace, name), uid: '', groups, extra: {} }
}

/** Caches the authorization decisions for the expressions of one request. */
export class AccessAnswers {
  readonly #authorizer: Authorizer
  readonly #user: User
  readonly #answers = new Map<string, AccessAnswer>()

  constructor(authorizer: Authorizer, user: User) {
    this.#authorizer = authorizer
    this.#user = user
  }

  readonly ask: AskAccess = (question) => {
    const answer = this.#answers.get(JSON.stringify(question))
    if (answer === undefined) throw new Unanswered(question)
    return answer
  }

  /** Reruns `evaluate` until every decision that it needs is cached. */
  async settle<T>(evaluate: () => T): Promise<T> {
    for (;;) {
      try {
        return evaluate()
      } catch (error) {
        if (!(error instanceof Unanswered)) throw error
        this.#answers.set(JSON.stringify(error.question), await this.#answer(error.question))
      }
    }
  }

  async #answer(question: AccessQuestion): Promise<AccessAnswer> {
    const { path, serviceAccount: _, ...resource } = question
    try {
      return await this.#authorizer.authorize({
        ...resource,
        user: subjectOf(question, this.#user),
        version: '*',
        isResource: path === undefined,
        path: path ?? '',
      })
    } catch (error) {
      return { allowed: false, reason: '', error: messageOf(error) }
    }
  }
}
