#include "CWebUI.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "page/index.html"
};
static const unsigned char style_css[] = {
#embed "page/style.css"
};
static const unsigned char icon_svg[] = {
#embed "page/icon.svg"
};
static const unsigned char algorithms_js[] = {
#embed "page/algorithms.js"
};
static const unsigned char api_js[] = {
#embed "page/api.js"
};
static const unsigned char audit_js[] = {
#embed "page/audit.js"
};
static const unsigned char backups_js[] = {
#embed "page/backups.js"
};
static const unsigned char bytes_js[] = {
#embed "page/bytes.js"
};
static const unsigned char chart_js[] = {
#embed "page/chart.js"
};
static const unsigned char cluster_js[] = {
#embed "page/cluster.js"
};
static const unsigned char coordination_js[] = {
#embed "page/coordination.js"
};
static const unsigned char detail_js[] = {
#embed "page/detail.js"
};
static const unsigned char diagram_js[] = {
#embed "page/diagram.js"
};
static const unsigned char dialog_js[] = {
#embed "page/dialog.js"
};
static const unsigned char difference_js[] = {
#embed "page/difference.js"
};
static const unsigned char fault_mode_js[] = {
#embed "page/fault-mode.js"
};
static const unsigned char faults_js[] = {
#embed "page/faults.js"
};
static const unsigned char findings_js[] = {
#embed "page/findings.js"
};
static const unsigned char html_js[] = {
#embed "page/html.js"
};
static const unsigned char json_js[] = {
#embed "page/json.js"
};
static const unsigned char key_js[] = {
#embed "page/key.js"
};
static const unsigned char keys_js[] = {
#embed "page/keys.js"
};
static const unsigned char lists_js[] = {
#embed "page/lists.js"
};
static const unsigned char live_js[] = {
#embed "page/live.js"
};
static const unsigned char main_js[] = {
#embed "page/main.js"
};
static const unsigned char members_js[] = {
#embed "page/members.js"
};
static const unsigned char messages_js[] = {
#embed "page/messages.js"
};
static const unsigned char metrics_js[] = {
#embed "page/metrics.js"
};
static const unsigned char namespace_list_js[] = {
#embed "page/namespace-list.js"
};
static const unsigned char namespaces_js[] = {
#embed "page/namespaces.js"
};
static const unsigned char overview_js[] = {
#embed "page/overview.js"
};
static const unsigned char past_js[] = {
#embed "page/past.js"
};
static const unsigned char picture_js[] = {
#embed "page/picture.js"
};
static const unsigned char load_js[] = {
#embed "page/load.js"
};
static const unsigned char placement_js[] = {
#embed "page/placement.js"
};
static const unsigned char queues_js[] = {
#embed "page/queues.js"
};
static const unsigned char roles_js[] = {
#embed "page/roles.js"
};
static const unsigned char samples_js[] = {
#embed "page/samples.js"
};
static const unsigned char schedule_js[] = {
#embed "page/schedule.js"
};
static const unsigned char schedules_js[] = {
#embed "page/schedules.js"
};
static const unsigned char scope_js[] = {
#embed "page/scope.js"
};
static const unsigned char search_js[] = {
#embed "page/search.js"
};
static const unsigned char service_js[] = {
#embed "page/service.js"
};
static const unsigned char services_js[] = {
#embed "page/services.js"
};
static const unsigned char sign_on_js[] = {
#embed "page/sign-on.js"
};
static const unsigned char steps_js[] = {
#embed "page/steps.js"
};
static const unsigned char strip_js[] = {
#embed "page/strip.js"
};
static const unsigned char table_js[] = {
#embed "page/table.js"
};
static const unsigned char task_js[] = {
#embed "page/task.js"
};
static const unsigned char task_actions_js[] = {
#embed "page/task-actions.js"
};
static const unsigned char tasks_js[] = {
#embed "page/tasks.js"
};
static const unsigned char tokens_js[] = {
#embed "page/tokens.js"
};
static const unsigned char topics_js[] = {
#embed "page/topics.js"
};
static const unsigned char tree_js[] = {
#embed "page/tree.js"
};
static const unsigned char users_js[] = {
#embed "page/users.js"
};
static const unsigned char values_js[] = {
#embed "page/values.js"
};
static const unsigned char views_js[] = {
#embed "page/views.js"
};
static const unsigned char widgets_js[] = {
#embed "page/widgets.js"
};
static const unsigned char words_js[] = {
#embed "page/words.js"
};
static const unsigned char work_js[] = {
#embed "page/work.js"
};
static const unsigned char alerts_yaml[] = {
#embed "monitoring/alerts.yaml"
};
static const unsigned char dashboard_json[] = {
#embed "monitoring/dashboard.json"
};

#define FILE(name, array) {name, array, sizeof array}

static const struct parley_page_file files[] = {
    FILE("index.html", index_html),
    FILE("style.css", style_css),
    FILE("icon.svg", icon_svg),
    FILE("algorithms.js", algorithms_js),
    FILE("api.js", api_js),
    FILE("audit.js", audit_js),
    FILE("backups.js", backups_js),
    FILE("bytes.js", bytes_js),
    FILE("chart.js", chart_js),
    FILE("cluster.js", cluster_js),
    FILE("coordination.js", coordination_js),
    FILE("detail.js", detail_js),
    FILE("diagram.js", diagram_js),
    FILE("dialog.js", dialog_js),
    FILE("difference.js", difference_js),
    FILE("fault-mode.js", fault_mode_js),
    FILE("faults.js", faults_js),
    FILE("findings.js", findings_js),
    FILE("html.js", html_js),
    FILE("json.js", json_js),
    FILE("key.js", key_js),
    FILE("keys.js", keys_js),
    FILE("lists.js", lists_js),
    FILE("live.js", live_js),
    FILE("main.js", main_js),
    FILE("members.js", members_js),
    FILE("messages.js", messages_js),
    FILE("metrics.js", metrics_js),
    FILE("namespace-list.js", namespace_list_js),
    FILE("namespaces.js", namespaces_js),
    FILE("overview.js", overview_js),
    FILE("past.js", past_js),
    FILE("picture.js", picture_js),
    FILE("load.js", load_js),
    FILE("placement.js", placement_js),
    FILE("queues.js", queues_js),
    FILE("roles.js", roles_js),
    FILE("samples.js", samples_js),
    FILE("schedule.js", schedule_js),
    FILE("schedules.js", schedules_js),
    FILE("scope.js", scope_js),
    FILE("search.js", search_js),
    FILE("service.js", service_js),
    FILE("services.js", services_js),
    FILE("sign-on.js", sign_on_js),
    FILE("steps.js", steps_js),
    FILE("strip.js", strip_js),
    FILE("table.js", table_js),
    FILE("task.js", task_js),
    FILE("task-actions.js", task_actions_js),
    FILE("tasks.js", tasks_js),
    FILE("tokens.js", tokens_js),
    FILE("topics.js", topics_js),
    FILE("tree.js", tree_js),
    FILE("users.js", users_js),
    FILE("values.js", values_js),
    FILE("views.js", views_js),
    FILE("widgets.js", widgets_js),
    FILE("words.js", words_js),
    FILE("work.js", work_js),
    FILE("/alerts.yaml", alerts_yaml),
    FILE("/dashboard.json", dashboard_json),
};

const struct parley_page_file *parley_page_files(void) { return files; }

unsigned long parley_page_count(void) { return sizeof files / sizeof *files; }
