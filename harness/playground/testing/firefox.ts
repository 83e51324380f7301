/** Drives the system's Firefox through WebDriver BiDi. Playwright can drive only its own build of Firefox. */
import { spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { createInterface } from 'node:readline'
import { WebSocket } from 'ws'

const candidates = [
  '/usr/bin/firefox-esr',
  '/usr/bin/firefox',
  '/Applications/Firefox.app/Contents/MacOS/firefox',
]

/** Firefox must contact no server of its own accord. */
const preferences = {
  'network.dns.disabled': true,
  'network.proxy.type': 0,
  'network.trr.mode': 5,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  'app.normandy.enabled': false,
  'app.update.enabled': false,
  'browser.region.network.url': '',
  'browser.safebrowsing.malware.enabled': false,
  'browser.safebrowsing.phishing.enabled': false,
  'datareporting.policy.dataSubmissionEnabled': false,
  'dom.push.connection.enabled': false,
  'extensions.update.enabled': false,
  'media.gmp-manager.updateEnabled': false,
}

export interface Firefox {
  /** Opens the page in a new tab, waits for an element that matches `selector`, and returns its text. */
  textAt(url: string, selector: string): Promise<string>
  close(): Promise<void>
}

export function findFirefox(): string | undefined {
  return candidates.find((path) => existsSync(path))
}

export async function launchFirefox(path: string): Promise<Firefox> {
  const profile = mkdtempSync(`${tmpdir()}/skedia-firefox-`)
  const lines = Object.entries(preferences).map(
    ([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});`,
  )
  writeFileSync(`${profile}/user.js`, lines.join('\n'))
  const args = ['--headless', '--no-remote', '--profile', profile, '--remote-debugging-port', '0']
  const child = spawn('env', [`HOME=${profile}`, path, ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  const exited = once(child, 'exit')
  const socket = new WebSocket(`${await addressIn(child.stderr)}/session`)
  await once(socket, 'open')
  let lastId = 0
  const send = async (method: string, params: object) => {
    lastId += 1
    const id = lastId
    const messages = on(socket, 'message', { close: ['close'] })
    socket.send(JSON.stringify({ id, method, params }))
    for await (const [data] of messages) {
      const reply = JSON.parse(String(data))
      if (reply.id !== id) continue
      if (reply.type === 'error') throw new Error(`${method}: ${reply.message}`)
      return reply.result
    }
    throw new Error(`Firefox has exited during ${method}`)
  }
  await send('session.new', { capabilities: {} })
  return {
    textAt: async (url, selector) => {
      const { context } = await send('browsingContext.create', { type: 'tab' })
      await send('browsingContext.navigate', { context, url, wait: 'complete' })
      const expression = `new Promise((resolve) => setInterval(() => {
        const element = document.querySelector(${JSON.stringify(selector)})
        if (element) resolve(element.textContent)
      }, 20))`
      const { result } = await send('script.evaluate', {
        expression,
        target: { context },
        awaitPromise: true,
      })
      await send('browsingContext.close', { context })
      return result.value
    },
    close: async () => {
      socket.close()
      child.kill()
      await exited
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
    },
  }
}

async function addressIn(stderr: NodeJS.ReadableStream): Promise<string> {
  for await (const line of createInterface(stderr)) {
    const [address] = /ws:\/\/127\.0\.0\.1:\d+/.exec(line) ?? []
    if (address === undefined) continue
    stderr.resume()
    return address
  }
  throw new Error('Firefox has exited before it listened')
}
