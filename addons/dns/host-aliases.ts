/** Answers queries for the names of `--host-alias`. Pure. */
import type { Question } from 'dns-packet'
import { parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import { type DnsReply, ttlSeconds, withAddresses } from './answer.ts'

/** A name in lower case, which may start with `*.`, and an IP address or another name. */
export type DnsAlias = readonly [name: string, target: string]

/** Undefined if no alias matches. An exact name overrides wildcards, and a longer wildcard a shorter one. */
export function answerAlias(aliases: readonly DnsAlias[], question: Question): DnsReply | undefined {
  const name = question.name.toLowerCase().replace(/\.$/, '')
  const labels = name.split('.')
  const patterns = [name, ...labels.slice(1).map((_, at) => `*.${labels.slice(at + 1).join('.')}`)]
  const best = patterns.find((pattern) => aliases.some(([alias]) => alias === pattern))
  if (best === undefined) return undefined
  const targets = aliases.filter(([alias]) => alias === best).map(([, target]) => target)
  const other = targets.find((target) => parseIpAddress(target) === undefined)
  if (other === undefined) return withAddresses(question, targets)
  return {
    code: 'NOERROR',
    answers: [{ type: 'CNAME', name: question.name, ttl: ttlSeconds, data: other }],
    additionals: [],
    follow: question.type === 'CNAME' ? undefined : other,
  }
}
