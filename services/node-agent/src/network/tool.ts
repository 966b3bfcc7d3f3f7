export { runTool, tryTool } from "@trireme/machine";
