/**
 * Maps JWT claims to a user, by claim name or CEL expression, and applies the claim and user validation
 * rules.
 * Source: k8s.io/apiserver plugin/pkg/authenticator/token/oidc; AuthenticationConfiguration (KEP-3331).
 */
import { compile, type CelProgram } from '../../lib/api/cel/program.ts'
import { bool, type CelType, dyn, listOf, mapOf, string } from '../../lib/api/cel/types.ts'
import { CelList, type CelValue, fromJson } from '../../lib/api/cel/values.ts'
import type { JwtClaims } from '../../lib/platform/cryptography/jwt.ts'
import type { User } from './user.ts'

/** Either a claim name with a prefix for its value, or an expression. */
export interface ClaimSource {
  readonly claim?: string | undefined
  readonly prefix?: string | undefined
  readonly expression?: string | undefined
}

export interface ClaimRule {
  readonly claim?: string | undefined
  readonly requiredValue?: string | undefined
  readonly expression?: string | undefined
  readonly message?: string | undefined
}

export interface ClaimMappings {
  readonly username: ClaimSource
  readonly groups?: ClaimSource | undefined
  readonly uid?: ClaimSource | undefined
  readonly extra?: readonly { readonly key: string; readonly valueExpression: string }[] | undefined
}

export interface ClaimConfig {
  readonly claimValidationRules?: readonly ClaimRule[] | undefined
  readonly claimMappings: ClaimMappings
  readonly userValidationRules?: readonly ClaimRule[] | undefined
}

/** @throws Error if the claims do not map to a valid user */
export type ReadUser = (claims: JwtClaims) => User

const textTypes: readonly CelType[] = [string]
const listTypes: readonly CelType[] = [string, listOf(string)]

/** @throws CompileError if an expression is invalid */
export function compileClaims(config: ClaimConfig): ReadUser {
  const { username, groups, uid, extra = [] } = config.claimMappings
  const rules = (config.claimValidationRules ?? []).map((rule) => claimRule(rule))
  const readName = nameReader(username)
  const readGroups = groups ? listReader(groups) : () => []
  const readUid = uid ? textReader(uid, 'uid') : () => ''
  const extras = extra.map(({ key, valueExpression }) => ({
    key,
    read: listReader({ expression: valueExpression }),
  }))
  const userRules = (config.userValidationRules ?? []).map((rule) => expressionRule(rule, 'user'))
  return (claims) => {
    for (const validate of rules) validate(claims)
    const user: User = {
      name: readName(claims),
      uid: readUid(claims),
      groups: readGroups(claims),
      extra: Object.fromEntries(
        extras.map(({ key, read }) => [key, read(claims)] as const).filter(([, values]) => values.length > 0),
      ),
    }
    if (user.name === '') throw new Error('the username is empty')
    const { name, ...rest } = user
    for (const validate of userRules) validate({ username: name, ...rest })
    return user
  }
}

type Validator = (value: JwtClaims) => void

function claimRule(rule: ClaimRule): Validator {
  const { claim, requiredValue = '' } = rule
  if (claim === undefined) return expressionRule(rule, 'claims')
  return (claims) => {
    if (claims[claim] !== requiredValue)
      throw new Error(
        `claim ${claim} is ${JSON.stringify(claims[claim])}, not ${JSON.stringify(requiredValue)}`,
      )
  }
}

function expressionRule({ expression = '', message }: ClaimRule, variable: 'claims' | 'user'): Validator {
  const program = compileWithVariable(expression, variable, [bool])
  return (value) => {
    if (evaluate(program, variable, value) !== true)
      throw new Error(message || `the expression ${JSON.stringify(expression)} is not true`)
  }
}

function compileWithVariable(
  expression: string,
  variable: string,
  resultTypes: readonly CelType[],
): CelProgram {
  return compile(expression, { variables: new Map([[variable, mapOf(string, dyn)]]), resultTypes })
}

function evaluate(program: CelProgram, variable: string, value: JwtClaims): CelValue {
  return program.evaluate(new Map([[variable, fromJson(value, mapOf(string, dyn))]]))
}

type ReadText = (claims: JwtClaims) => string
type ReadList = (claims: JwtClaims) => readonly string[]

/** An email address cannot be the username if the token marks it as unverified. */
function nameReader(source: ClaimSource): ReadText {
  const read = textReader(source, 'username')
  if (source.claim !== 'email') return read
  return (claims) => {
    if (claims['email_verified'] !== undefined && claims['email_verified'] !== true)
      throw new Error('the email address is not verified')
    return read(claims)
  }
}

function textReader({ claim, prefix = '', expression }: ClaimSource, what: string): ReadText {
  const program = expression === undefined ? undefined : compileWithVariable(expression, 'claims', textTypes)
  return (claims) => {
    const value = program ? evaluate(program, 'claims', claims) : claims[claim ?? '']
    if (typeof value !== 'string' || value === '')
      throw new Error(`the ${what} (${claim ?? expression ?? ''}) is missing or not a string`)
    return `${prefix}${value}`
  }
}

/** Accepts a string or a list of strings. A missing claim yields an empty list. */
function listReader({ claim, prefix = '', expression }: ClaimSource): ReadList {
  const program = expression === undefined ? undefined : compileWithVariable(expression, 'claims', listTypes)
  return (claims) => {
    const value = program ? evaluate(program, 'claims', claims) : claims[claim ?? '']
    if (value === undefined || value === null || value === '') return []
    const items: readonly unknown[] = Array.isArray(value) || value instanceof CelList ? [...value] : [value]
    return items.map((item) => {
      if (typeof item !== 'string')
        throw new Error(`${claim ?? expression ?? ''} has an item that is not a string`)
      return `${prefix}${item}`
    })
  }
}
