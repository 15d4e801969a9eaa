// The state that all views share: the cluster, the selected member, and the log of commands.
import { createContext, useContext } from "./ui.js";

export const App = createContext(null);

// useApp returns
//
//	settings   the settings of the page, from settings.json
//	cluster    the result of look in cluster.js
//	member     the selected member, whose state the views show
//	suggest    (number) => selects a member, unless one has been selected
//	ctl        the name of upkeepctl in command lines
//	call       (path, body, options) => response of the selected member
//	perform    ({ line, same, early, run }) => whether run succeeded. line is the command line to show, and same means that etcdctl has
//	           the same command. The result appears when the picture of replication has caught up with it, or at once if early is set
//	performed  a value that changes whenever such an action has ended
//	scale      the scale of the text
export const useApp = () => useContext(App);
