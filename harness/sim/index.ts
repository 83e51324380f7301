/** The simulation's entry point: generate or parse a scenario, and run it. */
export { parseScenario } from './scenarios/parse-scenario.ts'
export { runScenario } from './run/run-scenario.ts'
export { generateScenario } from './scenarios/swarm.ts'
