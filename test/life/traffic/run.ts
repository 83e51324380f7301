/** Sends traffic through the events of a scenario, as a test. */
import type { Test } from 'tap'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { UserMachine } from '../../e2e/host/user-machine.ts'
import { cause } from './events.ts'
import { trafficNowMs } from './oracle.ts'
import type { TrafficScenario } from './scenario.ts'
import { TrafficSite } from './site.ts'

export async function sendTrafficThrough(
  t: Test,
  machine: UserMachine,
  scenario: TrafficScenario,
): Promise<void> {
  const site = new TrafficSite(machine, scenario)
  const { oracle } = site
  const check = (name: string, untilMs?: number): void => {
    const violations = oracle.violations(untilMs)
    for (const line of violations) t.comment(line)
    t.equal(violations.length, 0, `${name}, until ${trafficNowMs() - oracle.beganMs} ms`, {
      diagnostic: false,
    })
  }
  t.comment(JSON.stringify({ services: scenario.services, policy: scenario.policy }))
  try {
    await site.open()
    for (const event of scenario.events) {
      await cause(site, event)
      await site.until(() =>
        site.skedia('status').then(
          () => [],
          (error: unknown) => [messageOf(error)],
        ),
      )
      await site.settle()
      check(JSON.stringify(event))
    }
    t.ok(site.visitors > 0, `${site.visitors} unrelated pods came and went`)
  } catch (error) {
    t.comment(await site.kubectl('get pods -o wide --request-timeout=5s').catch(messageOf))
    throw error
  } finally {
    check('the remaining requests', trafficNowMs())
    t.comment(JSON.stringify(oracle.counts))
    await site.close()
  }
}
