#include "store/budgets.h"

/* This function has a file of its own, so that a test can link other budgets. */
const struct store_budgets *store_budgets(void)
{
    static const struct store_budgets budgets = STORE_BUDGETS_DEFAULT;
    return &budgets;
}
