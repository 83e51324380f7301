/** The simulation's entry point: generate or parse a scenario, and run it. */
export { parseScenario } from './parse-scenario.ts'
export { runScenario } from './run-scenario.ts'
export { scenarioOf } from './swarm.ts'
