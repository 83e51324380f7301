/**
 * The program of the built-in HTTP clients, which Node runs in the clients' pod until its input ends. Its
 * argument is an `HttpProgramInput`, and each line of its output is a list of `HttpSample`s.
 *
 * No request is retried. A server that exits abruptly harms only a request that is in flight, so a connection
 * that the server keeps open has one in flight most of the time. Consecutive successes are reported together.
 * Names are looked up only in the cluster's own domains.
 */
export interface HttpProgramInput {
  readonly url: string
  readonly method: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string | undefined
  readonly status?: number | undefined
  readonly timeoutMs: number
  readonly clients: readonly { readonly name: string; readonly keepAlive: boolean }[]
}

/** The times are Unix times of the last of `count` requests. */
export type HttpSample = readonly [
  client: string,
  callMs: number,
  returnMs: number,
  count: number,
  error?: string,
]

export const httpProgram = String.raw`
const { Resolver } = require('node:dns/promises')
const { readFileSync } = require('node:fs')
const { setTimeout: sleep } = require('node:timers/promises')
const { url, method, headers, body, status, timeoutMs, clients } = JSON.parse(process.argv[1])
const http = require(url.startsWith('https') ? 'node:https' : 'node:http')
const domains = /^search (.*)/m.exec(readFileSync('/etc/resolv.conf', 'utf8'))[1].split(' ').slice(0, 3)
const resolver = new Resolver({ timeout: timeoutMs, tries: 1 })
const intervalMs = { kept: 5, other: 25, report: 50 }
const now = () => performance.timeOrigin + performance.now()
const samples = []

async function addressOf(host) {
  const name = host.replace(/\.$/, '')
  const candidates = name.endsWith('.' + domains[2]) ? [name] : domains.map((domain) => name + '.' + domain)
  for (const candidate of candidates) {
    const found = await resolver.resolve4(candidate).catch((error) => {
      if (error.code !== 'ENOTFOUND' && error.code !== 'ENODATA') throw error
    })
    if (found) return found[Math.floor(Math.random() * found.length)]
  }
  throw new Error('cluster DNS does not know ' + name)
}

function lookup(host, { all }, callback) {
  addressOf(host).then((address) => callback(null, all ? [{ address, family: 4 }] : address, 4), callback)
}

function send(agent) {
  let timer
  return new Promise((resolve, reject) => {
    const options = { agent, method, headers, lookup, rejectUnauthorized: false }
    const request = http.request(url, options, (response) => {
      const isExpected = status ? response.statusCode === status : response.statusCode < 400
      response.resume().on('error', reject)
      response.on('end', () => (isExpected ? resolve(request.reusedSocket) : reject(new Error('HTTP ' + response.statusCode))))
    })
    timer = setTimeout(() => request.destroy(new Error('timed out')), timeoutMs)
    request.on('error', reject).end(body)
  }).finally(() => clearTimeout(timer))
}

async function drive({ name, keepAlive }) {
  const agent = new http.Agent({ keepAlive })
  let unreported
  let reportedMs = 0
  for (;;) {
    const callMs = now()
    let isKept = false
    try {
      isKept = await send(agent)
      unreported = [name, callMs, now(), (unreported?.[3] ?? 0) + 1]
      if (now() - reportedMs >= intervalMs.report) {
        samples.push(unreported)
        unreported = undefined
        reportedMs = now()
      }
    } catch (error) {
      if (unreported) samples.push(unreported)
      samples.push([name, callMs, now(), 1, error.code ?? error.message])
      unreported = undefined
      reportedMs = 0
    }
    const pauseMs = callMs + (isKept ? intervalMs.kept : intervalMs.other) - now()
    if (pauseMs > 0) await sleep(pauseMs)
  }
}

process.stdin.resume().on('end', () => process.exit())
setInterval(() => samples.length > 0 && console.log(JSON.stringify(samples.splice(0))), 100)
clients.forEach(drive)
`
