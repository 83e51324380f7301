/** The simulation's front door: make or read a scenario, and run it. */
export { parseScenario } from './parse-scenario.ts'
export { runScenario } from './run-scenario.ts'
export { scenarioOf } from './swarm.ts'
