// The reminder is loaded on demand, with its styles. Importing the styles dynamically instead would add a request to the first screen.
import "./more-styles";

export { default } from "../shared/account/two-factor-reminder";
